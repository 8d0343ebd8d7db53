/*
 * The launcher replaces itself with the bundle's Python, so the process keeps its ID. It is compiled
 * as bin/fusee, and with PLAIN_PYTHON as libexec/python, through which Python starts its children.
 *
 * Python runs on the machine's glibc if there is one, so that it gets the machine's name services
 * and updates. Otherwise the bundle's own loader starts it with the bundle's glibc.
 *
 * A shell script would need a shell and readlink, which small container images lack. This program
 * uses no C library either. The build defines SYSTEM_LOADER and PYTHON_BINARY from target.py.
 */

enum { PATH_BYTES_MAX = 4096, CANNOT_EXECUTE = 127, AT_FDCWD = -100, O_CLOEXEC = 02000000 };
enum { LOADER_BYTES_MAX = 65536 }; /* The names of a loader's symbols are near its start. */

#define COUNT(array) ((long)(sizeof(array) / sizeof(*(array))))

#if defined(__x86_64__)
enum { READ = 0, WRITE = 1, EXECVE = 59, EXIT_GROUP = 231, OPENAT = 257, READLINKAT = 267 };

static long call(long number, long first, const void *second, long third, long fourth) {
    register long r10 __asm__("r10") = fourth;
    __asm__ volatile("syscall"
                     : "+a"(number)
                     : "D"(first), "S"(second), "d"(third), "r"(r10)
                     : "rcx", "r11", "memory");
    return number;
}

#define START "mov %rsp, %rdi; and $-16, %rsp; call launch"
#elif defined(__aarch64__)
enum { OPENAT = 56, READ = 63, WRITE = 64, READLINKAT = 78, EXIT_GROUP = 94, EXECVE = 221 };

static long call(long number, long first, const void *second, long third, long fourth) {
    register long x8 __asm__("x8") = number, x0 __asm__("x0") = first;
    register long x1 __asm__("x1") = (long)second, x2 __asm__("x2") = third;
    register long x3 __asm__("x3") = fourth;
    __asm__ volatile("svc 0" : "+r"(x0) : "r"(x8), "r"(x1), "r"(x2), "r"(x3) : "memory");
    return x0;
}

#define START "mov x0, sp; bl launch"
#endif

#ifdef PLAIN_PYTHON
static const char FOLDER[] = "/libexec/";
static const char *const ARGUMENTS[] = {nullptr};
static const char *const VARIABLES[] = {nullptr};
constexpr bool KEEPS_PYTHON_VARIABLES = true;
#else
static const char FOLDER[] = "/bin/";
static const char *const ARGUMENTS[] = {"-P", "-m", "fusee.cli", nullptr};
/* These replace the user's PYTHON* variables. Unlike the option -I, they reach child processes. */
static const char *const VARIABLES[] = {
    "PYTHONNOUSERSITE=1", "PYTHONDONTWRITEBYTECODE=1", nullptr};
constexpr bool KEEPS_PYTHON_VARIABLES = false;
#endif

/* The loader expands $ORIGIN after it has split the list, so the bundle's path may have a colon. */
static const char *const LOADER_OPTIONS[] = {
    "--inhibit-cache", "--library-path", "$ORIGIN/../lib/glibc", "--argv0", nullptr};

static void print(const char *text) {
    long length = 0;
    while (text[length]) length++;
    call(WRITE, 2, text, length, 0);
}

[[noreturn]] static void fail(const char *text) {
    print(text);
    for (;;) call(EXIT_GROUP, CANNOT_EXECUTE, nullptr, 0, 0);
}

static bool starts_with(const char *text, const char *prefix) {
    while (*prefix && *text == *prefix) text++, prefix++;
    return !*prefix;
}

/* Copies a list without its null, and returns the end of the copy. */
static const char **append(const char **end, const char *const *list) {
    while (*list) *end++ = *list++;
    return end;
}

/* Returns the bundle's folder. The kernel has already followed any links to this program. */
static const char *find_bundle() {
    static char path[PATH_BYTES_MAX + 1];
    long end = call(READLINKAT, AT_FDCWD, "/proc/self/exe", (long)path, PATH_BYTES_MAX);
    if (end <= 0) fail("fusee: cannot read /proc/self/exe to find the bundle; mount /proc\n");
    for (int slashes = 0; end > 0 && slashes < 2;) slashes += path[--end] == '/'; /* /bin/fusee */
    if (!starts_with(path + end, FOLDER))
        fail("fusee: this is a copy outside the bundle; link to its bin/fusee instead\n");
    path[end] = 0;
    return path;
}

static const char *join(char *path, const char *folder, const char *name) {
    char *end = path;
    while (*folder) *end++ = *folder++;
    while ((*end++ = *name++)) continue;
    return path;
}

/*
 * It is not enough that the loader's path exists: Alpine's gcompat and NixOS have other programs
 * there. Only glibc's loader defines the symbol version GLIBC_PRIVATE.
 */
static bool machine_has_glibc() {
    static char start[LOADER_BYTES_MAX + 1];
    long file = call(OPENAT, AT_FDCWD, SYSTEM_LOADER, O_CLOEXEC, 0);
    long size = file < 0 ? 0 : call(READ, file, start, LOADER_BYTES_MAX, 0);
    for (long i = 0; i < size; i++)
        if (starts_with(start + i, "GLIBC_PRIVATE")) return true;
    return false;
}

/* The stack has the number of arguments, then the arguments and the variables, each up to a null. */
[[noreturn]] void launch(long *stack) {
    long argument_count = stack[0], variable_count = 0;
    const char **given = (const char **)(stack + 1), **inherited = given + argument_count + 1;
    while (inherited[variable_count]) variable_count++;

    static char paths[3][PATH_BYTES_MAX + sizeof("/" PYTHON_BINARY)];
    const char *bundle = find_bundle();
    const char *python = join(paths[0], bundle, "/" PYTHON_BINARY);
    bool has_glibc = machine_has_glibc();
    const char *program = has_glibc ? python : join(paths[1], bundle, "/libexec/ld.so");

    const char *arguments[COUNT(LOADER_OPTIONS) + COUNT(ARGUMENTS) + argument_count + 3];
    const char **end = arguments;
    if (!has_glibc) *end++ = program, end = append(end, LOADER_OPTIONS);
    *end++ = join(paths[2], bundle, "/libexec/python"); /* This becomes sys.executable. */
    if (!has_glibc) *end++ = python;
    end = append(end, ARGUMENTS);
    if (argument_count) end = append(end, given + 1);
    *end = nullptr;

    const char *variables[COUNT(VARIABLES) + variable_count];
    for (end = append(variables, VARIABLES); *inherited; inherited++) {
        if (!KEEPS_PYTHON_VARIABLES && starts_with(*inherited, "PYTHON")) continue;
        /* A library that LD_PRELOAD names was built for the machine's C library. */
        if (!has_glibc && starts_with(*inherited, "LD_")) continue;
        *end++ = *inherited;
    }
    *end = nullptr;

    call(EXECVE, (long)program, arguments, (long)variables, 0);
    print("fusee: cannot start ");
    print(program);
    fail("; it needs the bundle's whole folder\n");
}

__asm__(".pushsection .text\n.globl _start\n_start: " START "\n.popsection\n");
