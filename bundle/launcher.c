/*
 * bin/fusee of the bundle. It replaces itself with the bundle's Python, so the process keeps its ID.
 *
 * A shell script would need a shell and readlink, which small container images lack. This program
 * uses no C library either, because it would then require the builder's version of it.
 */

enum { WRITE = 1, EXECVE = 59, READLINK = 89, EXIT_GROUP = 231 }; /* Linux on x86-64 */
enum { PATH_BYTES_MAX = 4096, CANNOT_EXECUTE = 127 };

static const char INTERPRETER[] = "/libexec/python";
static const char *const ARGUMENTS[] = {"-P", "-m", "fusee.cli"};
/* These replace the user's PYTHON* variables. Unlike the option -I, they reach child processes. */
static const char *const VARIABLES[] = {"PYTHONNOUSERSITE=1", "PYTHONDONTWRITEBYTECODE=1"};

#define COUNT(array) ((long)(sizeof(array) / sizeof(*(array))))

static long call(long number, long first, const void *second, long third) {
    long result;
    __asm__ volatile("syscall"
                     : "=a"(result)
                     : "a"(number), "D"(first), "S"(second), "d"(third)
                     : "rcx", "r11", "memory");
    return result;
}

static void print(const char *text) {
    long length = 0;
    while (text[length]) length++;
    call(WRITE, 2, text, length);
}

static _Noreturn void fail(const char *text) {
    print(text);
    for (;;) call(EXIT_GROUP, CANNOT_EXECUTE, 0, 0);
}

static int starts_with(const char *text, const char *prefix) {
    while (*prefix && *text == *prefix) text++, prefix++;
    return !*prefix;
}

/* Returns the interpreter's path. The kernel has already followed any links to this program. */
static const char *find_interpreter(void) {
    static char path[PATH_BYTES_MAX + sizeof INTERPRETER];
    long end = call(READLINK, (long)"/proc/self/exe", path, PATH_BYTES_MAX);
    if (end <= 0) fail("fusee: cannot read /proc/self/exe to find the bundle; mount /proc\n");
    for (int slashes = 0; end > 0 && slashes < 2;) slashes += path[--end] == '/'; /* /bin/fusee */
    if (!starts_with(path + end, "/bin/"))
        fail("fusee: this is a copy outside the bundle; link to its bin/fusee instead\n");
    for (long i = 0; i < COUNT(INTERPRETER); i++) path[end + i] = INTERPRETER[i];
    return path;
}

/* The stack has the number of arguments, then the arguments and the variables, each up to a null. */
_Noreturn void launch(long *stack) {
    long argument_count = stack[0], variable_count = 0, used = 0;
    const char **given = (const char **)(stack + 1), **inherited = given + argument_count + 1;
    while (inherited[variable_count]) variable_count++;

    const char *arguments[COUNT(ARGUMENTS) + argument_count + 2];
    arguments[used++] = find_interpreter();
    for (long i = 0; i < COUNT(ARGUMENTS); i++) arguments[used++] = ARGUMENTS[i];
    for (long i = 1; i < argument_count; i++) arguments[used++] = given[i];
    arguments[used] = 0;

    const char *variables[COUNT(VARIABLES) + variable_count + 1];
    for (used = 0; used < COUNT(VARIABLES); used++) variables[used] = VARIABLES[used];
    for (long i = 0; i < variable_count; i++)
        if (!starts_with(inherited[i], "PYTHON")) variables[used++] = inherited[i];
    variables[used] = 0;

    call(EXECVE, (long)arguments[0], arguments, (long)variables);
    print("fusee: cannot start ");
    print(arguments[0]);
    fail("; it needs the bundle's whole folder, and glibc, which Alpine lacks\n");
}

__asm__(".pushsection .text\n"
        ".globl _start\n"
        "_start: mov %rsp, %rdi\n"
        "        and $-16, %rsp\n"
        "        call launch\n"
        ".popsection\n");
