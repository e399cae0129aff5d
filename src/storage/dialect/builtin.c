/* builtin.c: finds the library's own implementations of the functions that this folder extends.
 *
 * SQLite's interface cannot call a function that has been overridden, and a copy of the date functions would not do.
 * Existing indexes need exactly the library's results. Also, only the library knows whether a call computes an index
 * or a constraint, where it must refuse 'now'.
 *
 * This file therefore relies on two private structures. It is used only with releases before RELEASE_DATES, which all
 * have the same layout. */
#include "dialect/internal.h"

#include "base/log.h"

#include <link.h>
#include <pthread.h>

#define IS_BUILTIN 0x00800000u

/* The start of an element of SQLite's static tables of functions. */
struct definition {
    int8_t argc;
    uint32_t flags;
    void *user_data, *next;
    sql_function call;
    void (*final)(sqlite3_context *context), (*value)(sqlite3_context *context);
    sql_function inverse;
    const char *name;
};

struct builtin dialect_builtins[N_BUILTINS] = {
    [BUILTIN_DATE] = {.name = "date", .argc = -1},
    [BUILTIN_TIME] = {.name = "time", .argc = -1},
    [BUILTIN_DATETIME] = {.name = "datetime", .argc = -1},
    [BUILTIN_JULIANDAY] = {.name = "julianday", .argc = -1},
    [BUILTIN_UNIXEPOCH] = {.name = "unixepoch", .argc = -1},
    [BUILTIN_STRFTIME] = {.name = "strftime", .argc = -1},
    [BUILTIN_QUOTE] = {.name = "quote", .argc = 1},
    [BUILTIN_GROUP_CONCAT] = {.name = "group_concat", .argc = 2},
};

/* Reports whether a range is within a loaded segment that has the permission. */
static bool is_mapped(const struct dl_phdr_info *object, uintptr_t address, size_t bytes, unsigned permission)
{
    for (const ElfW(Phdr) *s = object->dlpi_phdr; s < object->dlpi_phdr + object->dlpi_phnum; s++)
        if (s->p_type == PT_LOAD && (s->p_flags & permission) != 0 && s->p_filesz >= bytes &&
            address - (object->dlpi_addr + s->p_vaddr) <= s->p_filesz - bytes)
            return true;
    return false;
}

/* If SQLite is linked statically, the candidates include the program's other variables and their red zones. */
__attribute__((no_sanitize("address", "thread"))) static void consider(const struct dl_phdr_info *object,
                                                                       const struct definition *d)
{
    if ((d->flags & IS_BUILTIN) == 0 || !is_mapped(object, (uintptr_t)d->call, 1, PF_X))
        return;
    for (struct builtin *b = dialect_builtins; b < dialect_builtins + N_BUILTINS; b++)
        if (d->argc == b->argc && is_mapped(object, (uintptr_t)d->name, strlen(b->name) + 1, PF_R) &&
            strcmp(d->name, b->name) == 0)
            *b = (struct builtin){b->name, b->argc, d->call, d->inverse, d->final, d->value};
}

static int search_object(struct dl_phdr_info *object, size_t size, void *data)
{
    const uintptr_t step = alignof(struct definition);

    (void)size;
    (void)data;
    if (!is_mapped(object, (uintptr_t)sqlite3_sourceid(), 1, PF_R))
        return 0;
    for (const ElfW(Phdr) *s = object->dlpi_phdr; s < object->dlpi_phdr + object->dlpi_phnum; s++) {
        uintptr_t start = object->dlpi_addr + s->p_vaddr;

        if (s->p_type != PT_LOAD || (s->p_flags & PF_W) == 0)
            continue;
        for (uintptr_t at = (start + step - 1) / step * step; at + sizeof(struct definition) <= start + s->p_filesz;
             at += step)
            consider(object, (const struct definition *)at); /* NOLINT(performance-no-int-to-ptr) */
    }
    return 1;
}

static bool has_all;

static void search(void)
{
    dl_iterate_phdr(search_object, NULL);
    has_all = true;
    for (int i = 0; i < N_BUILTINS; i++)
        has_all = has_all && dialect_builtins[i].call != NULL;
    if (!has_all)
        HF_LOG_WARN("sql", "this build of SQLite cannot be extended with the functions of newer versions", "version=%s",
                    sqlite3_libversion());
}

bool dialect_find_builtins(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, search);
    return has_all;
}

/* It is the first member of a context. */
sqlite3_value *dialect_result(sqlite3_context *context)
{
    return *(sqlite3_value **)(void *)context;
}
