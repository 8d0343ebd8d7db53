/* Checks a simple value, copies it and writes its JSON, in one pass (PV-1, PV-8).
 *
 * This is only a short cut. For anything unusual `take` returns None or raises, and the Python code
 * decides. native.py describes the nodes, and this file trusts their shape. It writes punctuation,
 * null, booleans, ints of 64 bits, decimals and text without escapes. msgspec writes other leaves.
 *
 * A function that returns a bool returns whether the value is simple. One that returns an object
 * returns a new reference, or nullptr if the value is not simple. Then an exception may be set, so
 * its caller only frees what it holds.
 */
/* Later versions of the limited API call a function for each reference count and type. */
#define Py_LIMITED_API 0x030B0000
#include <Python.h>
#include <math.h>
#include <string.h>

#define NODES_VERSION 1 /* As in native.py, and so is the order of the kinds. */
enum { ANY, LEAF, DECIMAL, CALL, UNION, TAGGED, LIST, TUPLE, DICT, OBJECT };
enum { FIELD_NAME, FIELD_JSON_KEY, FIELD_PATCH_KEY, FIELD_NODE };
enum { STATE_GIVEN, STATE_EXTRA, STATE_PRIVATE, STATE_NAMES, STATE_SORTED_NAMES };

#define DEPTH_MAX 40 /* Below the limit in source.py. */
#define AT PyTuple_GetItem
#define PUT(buffer, literal) put(buffer, literal, sizeof(literal) - 1)

typedef struct {
    char *data;
    Py_ssize_t size, room;
    bool has_failed; /* Memory ran out. The buffer then ignores all changes. */
} Buffer;

typedef struct {
    Buffer json;
    Buffer patch;    /* The patch of the outermost model that the pass is in. */
    PyObject *write; /* Returns the JSON of a value. */
    bool copies;     /* If not, each walk returns the value itself. */
    int depth;
} Pass;

static PyObject *walk(Pass *pass, PyObject *node, PyObject *value);

/* ---------------------------------------------------------------- buffers */

static void grow(Buffer *buffer, Py_ssize_t more) {
    Py_ssize_t room = 2 * (buffer->size + more) + 2048;
    char *data = buffer->has_failed ? nullptr : PyMem_Realloc(buffer->data, room);
    if (data) buffer->data = data;
    buffer->room = data ? room : 0;
    buffer->has_failed = !data;
}

static inline void put(Buffer *buffer, const char *text, Py_ssize_t size) {
    if (buffer->size + size >= buffer->room) {
        grow(buffer, size);
        if (buffer->has_failed) return;
    }
    memcpy(buffer->data + buffer->size, text, size);
    buffer->size += size;
}

static inline void put_bytes(Buffer *buffer, PyObject *bytes) {
    put(buffer, PyBytes_AsString(bytes), Py_SIZE(bytes));
}

static void put_quoted(Buffer *buffer, const char *text, Py_ssize_t size) {
    PUT(buffer, "\"");
    put(buffer, text, size);
    PUT(buffer, "\"");
}

static void insert(Buffer *buffer, Py_ssize_t at, const char *text, Py_ssize_t size) {
    put(buffer, text, size);
    if (buffer->has_failed) return;
    memmove(buffer->data + at + size, buffer->data + at, buffer->size - size - at);
    memcpy(buffer->data + at, text, size);
}

/* Writes digits that end just before `end`, and returns their start. */
static char *digits(char *end, unsigned long long number) {
    do *--end = (char)('0' + number % 10);
    while (number /= 10);
    return end;
}

/* ---------------------------------------------------------------- leaves */

/* Lets msgspec write a value. Only a patch may contain a tag: in the JSON it is a user's text. */
static bool put_written(Pass *pass, Buffer *buffer, PyObject *value) {
    PyObject *bytes = PyObject_CallFunctionObjArgs(pass->write, value, nullptr);
    const char *text = bytes ? PyBytes_AsString(bytes) : nullptr;
    bool is_simple = text && (buffer == &pass->patch || !strstr(text, "\"$fusee\""));
    if (is_simple) put_bytes(buffer, bytes);
    Py_XDECREF(bytes);
    return is_simple;
}

static bool put_str(Pass *pass, PyObject *value) {
    Py_ssize_t size;
    const char *text = PyUnicode_AsUTF8AndSize(value, &size);
    if (!text) return false;
    unsigned char is_unusual = 0;
    for (Py_ssize_t i = 0; i < size; i++) { /* It has no branch, so compilers vectorize it. */
        unsigned char c = (unsigned char)text[i];
        is_unusual |= (c < ' ') | (c == '"') | (c == '\\') | (c == '$');
    }
    if (is_unusual) return put_written(pass, &pass->json, value);
    put_quoted(&pass->json, text, size);
    return true;
}

static bool put_int(Pass *pass, PyObject *value) {
    int overflows;
    long long number = PyLong_AsLongLongAndOverflow(value, &overflows);
    if (overflows) return false;
    char text[24], *end = text + sizeof text;
    char *start = digits(end, number < 0 ? -(unsigned long long)number : (unsigned long long)number);
    if (number < 0) *--start = '-';
    put(&pass->json, start, end - start);
    return true;
}

static bool put_decimal(Pass *pass, PyObject *value) {
    Py_ssize_t size;
    PyObject *str = PyObject_Str(value);
    const char *text = str ? PyUnicode_AsUTF8AndSize(str, &size) : nullptr;
    bool is_finite = text && text[text[0] == '-'] <= '9'; /* The others begin with a letter. */
    if (is_finite) put_quoted(&pass->json, text, size);
    Py_XDECREF(str);
    return is_finite;
}

/* Writes a scalar of JSON. With `is_checked`, a value of any other class is simple too. */
static bool put_scalar(Pass *pass, PyObject *value, bool is_checked) {
    if (PyUnicode_CheckExact(value)) return put_str(pass, value);
    if (PyLong_CheckExact(value)) return put_int(pass, value);
    if (PyFloat_CheckExact(value))
        return isfinite(PyFloat_AsDouble(value)) && put_written(pass, &pass->json, value);
    if (value == Py_None) PUT(&pass->json, "null");
    else if (value == Py_True) PUT(&pass->json, "true");
    else if (value == Py_False) PUT(&pass->json, "false");
    else return is_checked && put_written(pass, &pass->json, value);
    return true;
}

static bool put_leaf(Pass *pass, PyObject *node, PyObject *value) {
    if ((PyObject *)Py_TYPE(value) != AT(node, 1)) return false;
    PyObject *choices = AT(node, 2);
    return (choices == Py_None || PySet_Contains(choices, value) > 0)
           && put_scalar(pass, value, true);
}

/* Leaves a part to the generated Python function, which returns its copy and its patch. */
static PyObject *walk_call(Pass *pass, PyObject *function, PyObject *value) {
    PyObject *pair = PyObject_CallFunction(function, "Oi", value, pass->depth);
    if (!pair) return nullptr;
    PyObject *copy = AT(pair, 0), *patch = AT(pair, 1);
    bool is_simple = put_written(pass, &pass->json, copy)
                    && (!PyObject_IsTrue(patch) || put_written(pass, &pass->patch, patch));
    copy = is_simple ? Py_NewRef(pass->copies ? copy : value) : nullptr;
    Py_DECREF(pair);
    return copy;
}

/* ---------------------------------------------------------------- containers
 *
 * Any call of Python code may let another thread change the value. So a walk that copies reads only
 * its own shallow copy. One that does not copy holds a reference to the item that it is in. */

/* Puts a field's key, or else the index, before the patch that an item has written from `at` on.
 * The patch of its container begins at `start`. */
static void key_patch(Buffer *patch, Py_ssize_t start, Py_ssize_t at, PyObject *field,
                      Py_ssize_t index) {
    if (field) {
        PyObject *key = AT(field, FIELD_PATCH_KEY);
        insert(patch, at, PyBytes_AsString(key), Py_SIZE(key));
    } else {
        char text[24], *end = text + sizeof text, *first = digits(end - 2, index) - 1;
        *first = end[-2] = '"';
        end[-1] = ':';
        insert(patch, at, first, end - first);
    }
    const char *before = at > start ? "," : field ? "{\"fields\":{" : "{\"items\":{";
    insert(patch, at, before, strlen(before));
}

static PyObject *walk_sequence(Pass *pass, PyObject *node, PyObject *value, PyTypeObject *cls) {
    PyObject *list = Py_TYPE(value) == cls ? PySequence_List(value) : nullptr;
    if (!list) return nullptr;
    Py_ssize_t start = pass->patch.size;
    PUT(&pass->json, "[");
    for (Py_ssize_t index = 0; index < Py_SIZE(list); index++) {
        Py_ssize_t at = pass->patch.size;
        if (index) PUT(&pass->json, ",");
        PyObject *copy = walk(pass, node, PyList_GetItem(list, index));
        if (!copy || PyList_SetItem(list, index, copy)) {
            Py_DECREF(list);
            return nullptr;
        }
        if (pass->patch.size > at) key_patch(&pass->patch, start, at, nullptr, index);
    }
    PUT(&pass->json, "]");
    if (pass->patch.size > start) PUT(&pass->patch, "}}");
    if (cls == &PyList_Type) return list;
    PyObject *tuple = PyList_AsTuple(list);
    Py_DECREF(list);
    return tuple;
}

/* Writes the key of a dict's item. With a `field`, the key must be the name of that field. */
static bool put_key(Pass *pass, PyObject *field, PyObject *key) {
    if (!PyUnicode_CheckExact(key)) return false;
    if (!field) {
        bool is_simple = put_str(pass, key);
        PUT(&pass->json, ":");
        return is_simple;
    }
    put_bytes(&pass->json, AT(field, FIELD_JSON_KEY));
    PyObject *name = AT(field, FIELD_NAME);
    return key == name || !PyUnicode_Compare(key, name);
}

/* Walks a dict whose values all have one `node`, or else one that has exactly these `fields`. */
static PyObject *walk_dict(Pass *pass, PyObject *node, PyObject *fields, PyObject *value) {
    if (!PyDict_CheckExact(value)) return nullptr;
    PyObject *key, *item, *dict = pass->copies ? PyDict_Copy(value) : Py_NewRef(value);
    if (!dict) return nullptr;
    Py_ssize_t start = pass->patch.size, place = 0, index = 0;
    Py_ssize_t count = fields ? Py_SIZE(fields) : PyDict_Size(dict);
    bool is_simple = true;
    PUT(&pass->json, "{");
    for (; is_simple && index < count && PyDict_Next(dict, &place, &key, &item); index++) {
        Py_ssize_t at = pass->patch.size;
        PyObject *field = fields ? PyList_GetItem(fields, index) : nullptr, *copy = nullptr;
        Py_INCREF(key);
        Py_INCREF(item);
        if (index) PUT(&pass->json, ",");
        if (put_key(pass, field, key)) copy = walk(pass, field ? AT(field, FIELD_NODE) : node, item);
        is_simple = copy && (copy == item || !pass->copies || !PyDict_SetItem(dict, key, copy));
        Py_XDECREF(copy);
        Py_DECREF(key);
        Py_DECREF(item);
        if (is_simple && pass->patch.size > at) key_patch(&pass->patch, start, at, field, index);
    }
    PUT(&pass->json, "}");
    if (pass->patch.size > start) PUT(&pass->patch, "}}");
    if (!is_simple || index != count || PyDict_Size(dict) != count) Py_CLEAR(dict);
    return dict;
}

/* ---------------------------------------------------------------- classes */

static descrgetfunc get_slot;
static descrsetfunc set_slot;

/* Makes room for one more member in the patch that begins at `start`, or begins that patch. */
static void reopen_patch(Buffer *patch, Py_ssize_t start) {
    if (patch->size > start) patch->data[patch->size - 1] = ',';
    else PUT(patch, "{");
}

/* Adds the names of a model's given fields to its patch. Each must be one of `sorted_names`. */
static bool put_given(Buffer *patch, Py_ssize_t start, PyObject *given, PyObject *sorted_names) {
    Py_ssize_t count = 0;
    reopen_patch(patch, start);
    PUT(patch, "\"set\":[");
    for (Py_ssize_t index = 0; index < Py_SIZE(sorted_names); index++) {
        PyObject *name_and_json = AT(sorted_names, index);
        int is_given = PySet_Contains(given, AT(name_and_json, 0));
        if (is_given < 0) return false;
        if (is_given && count++) PUT(patch, ",");
        if (is_given) put_bytes(patch, AT(name_and_json, 1));
    }
    PUT(patch, "]}");
    return count == PySet_Size(given);
}

/* Checks what a pydantic model holds besides its fields, and gives it to the copy. */
static bool walk_state(Pass *pass, PyObject *state, PyObject *value, PyObject *copy,
                       Py_ssize_t start) {
    for (int slot = STATE_EXTRA; slot <= STATE_PRIVATE; slot++) {
        PyObject *found = get_slot(AT(state, slot), value, nullptr);
        bool is_none = found == Py_None;
        Py_XDECREF(found);
        if (!is_none || (pass->copies && set_slot(AT(state, slot), copy, Py_None))) return false;
    }
    PyObject *given = nullptr, *own = get_slot(AT(state, STATE_GIVEN), value, nullptr);
    if (own && PySet_CheckExact(own)) given = pass->copies ? PySet_New(own) : Py_NewRef(own);
    Py_XDECREF(own);
    if (!given) return false;
    /* Names of fields form no cycle, so the garbage collector need not visit the copy's set. */
    if (pass->copies) PyObject_GC_UnTrack(given);
    int has_all = PyObject_RichCompareBool(given, AT(state, STATE_NAMES), Py_EQ);
    bool is_simple = has_all ? has_all > 0
                             : put_given(&pass->patch, start, given, AT(state, STATE_SORTED_NAMES));
    is_simple = is_simple && !(pass->copies && set_slot(AT(state, STATE_GIVEN), copy, given));
    Py_DECREF(given);
    return is_simple;
}

static PyObject *walk_object(Pass *pass, PyObject *node, PyObject *value) {
    PyTypeObject *cls = (PyTypeObject *)AT(node, 1);
    if (Py_TYPE(value) != cls) return nullptr;
    Py_ssize_t start = pass->patch.size;
    PyObject *own = PyObject_GenericGetDict(value, nullptr), *state = AT(node, 3);
    PyObject *fields = own ? walk_dict(pass, nullptr, AT(node, 2), own) : nullptr;
    Py_XDECREF(own);
    if (!fields) return nullptr;
    PyObject *copy = pass->copies ? PyType_GenericAlloc(cls, 0) : Py_NewRef(value);
    if (copy && pass->copies && PyObject_GenericSetDict(copy, fields, nullptr)) Py_CLEAR(copy);
    if (copy && state != Py_None && !walk_state(pass, state, value, copy, start)) Py_CLEAR(copy);
    Py_DECREF(fields);
    return copy;
}

/* Walks an outermost model, which gets the `exact` tag if it has a patch or names a reader. */
static PyObject *walk_tagged(Pass *pass, PyObject *node, PyObject *value) {
    static const char head[] = "{\"$fusee\":[\"exact\",";
    Py_ssize_t at = pass->json.size;
    PyObject *reader = AT(node, 2), *outer_write = pass->write;
    pass->write = AT(node, 3);
    PyObject *copy = walk(pass, AT(node, 1), value);
    pass->write = outer_write;
    if (!copy) return nullptr;
    if (Py_SIZE(reader)) {
        reopen_patch(&pass->patch, 0);
        put_bytes(&pass->patch, reader);
    }
    if (pass->patch.size) {
        insert(&pass->json, at, head, sizeof head - 1);
        PUT(&pass->json, ",");
        put(&pass->json, pass->patch.data, pass->patch.size);
        PUT(&pass->json, "]}");
        pass->patch.size = 0;
    }
    return copy;
}

/* ---------------------------------------------------------------- any node */

static PyObject *walk_container(Pass *pass, long kind, PyObject *node, PyObject *value) {
    if (pass->depth >= DEPTH_MAX) return nullptr;
    pass->depth++;
    PyObject *copy = kind == OBJECT ? walk_object(pass, node, value)
                     : kind == DICT ? walk_dict(pass, node, nullptr, value)
                     : walk_sequence(pass, node, value, kind == LIST ? &PyList_Type : &PyTuple_Type);
    pass->depth--;
    return copy;
}

static PyObject *walk_union(Pass *pass, PyObject *node, PyObject *value) {
    PyObject *member = PyDict_GetItemWithError(AT(node, 1), (PyObject *)Py_TYPE(value));
    if (!member && !PyErr_Occurred()) member = AT(node, 2);
    return member ? walk(pass, member, value) : nullptr;
}

static PyObject *walk(Pass *pass, PyObject *node, PyObject *value) {
    if (!Py_SIZE(node)) return nullptr;
    long kind = PyLong_AsLong(AT(node, 0));
    bool is_simple;
    switch (kind) {
    case ANY:
        if (PyDict_CheckExact(value)) return walk_container(pass, DICT, node, value);
        if (PyList_CheckExact(value)) return walk_container(pass, LIST, node, value);
        is_simple = put_scalar(pass, value, false);
        break;
    case LEAF: is_simple = put_leaf(pass, node, value); break;
    case DECIMAL:
        is_simple = (PyObject *)Py_TYPE(value) == AT(node, 1) && put_decimal(pass, value);
        break;
    case CALL: return walk_call(pass, AT(node, 1), value);
    case UNION: return walk_union(pass, node, value);
    case TAGGED: return walk_tagged(pass, node, value);
    case OBJECT: return walk_container(pass, kind, node, value);
    default: return walk_container(pass, kind, AT(node, 1), value);
    }
    return is_simple ? Py_NewRef(value) : nullptr;
}

static PyObject *take(PyObject *, PyObject *const *args, Py_ssize_t count) {
    if (count != 4) return PyErr_Format(PyExc_TypeError, "call take(node, write, value, copies)");
    Pass pass = {.write = args[1], .copies = args[3] == Py_True};
    PyObject *taken = nullptr, *copy = walk(&pass, args[0], args[2]);
    if (copy && !pass.json.has_failed && !pass.patch.has_failed)
        taken = Py_BuildValue("y#O", pass.json.data, pass.json.size, copy);
    else if (!PyErr_Occurred())
        taken = Py_NewRef(Py_None);
    Py_XDECREF(copy);
    PyMem_Free(pass.json.data);
    PyMem_Free(pass.patch.data);
    return taken;
}

static PyMethodDef methods[] = {
    {"take", (PyCFunction)(void (*)())take, METH_FASTCALL,
     "Return the JSON and the copy of a simple value, or None."},
    {},
};

static int initialize(PyObject *module) {
    get_slot = (descrgetfunc)PyType_GetSlot(&PyMemberDescr_Type, Py_tp_descr_get);
    set_slot = (descrsetfunc)PyType_GetSlot(&PyMemberDescr_Type, Py_tp_descr_set);
    return PyModule_AddIntMacro(module, NODES_VERSION);
}

static PyModuleDef definition = {
    PyModuleDef_HEAD_INIT, .m_name = "fusee.values.codec._native", .m_size = -1, .m_methods = methods,
};

PyMODINIT_FUNC PyInit__native() {
    PyObject *module = PyModule_Create(&definition);
    if (module && initialize(module)) Py_CLEAR(module);
    return module;
}
