/* program.c: examines executable files. See program.h. */
#include "database/program.h"

#include "tool/tools.h"

#include <fcntl.h>
#include <limits.h>
#include <link.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#define INTERPRETERS_MAX 8
#define HEAD_BYTES       256 /* the kernel reads no more of a script */
#define REMEDY                                                                                                         \
    "Use a build that is linked dynamically with the system's SQLite (for Go's mattn/go-sqlite3: -tags libsqlite3), "  \
    "or make the program load libholdfast-sqlite.so"

union head {
    ElfW(Ehdr) elf;
    char text[HEAD_BYTES + 1];
};

static bool is_executable(const char *path)
{
    struct stat st;

    return stat(path, &st) == 0 && S_ISREG(st.st_mode) && access(path, X_OK) == 0;
}

static bool find(const char *command, char path[PATH_MAX])
{
    const char *list = getenv("PATH");

    if (strchr(command, '/'))
        return snprintf(path, PATH_MAX, "%s", command) < PATH_MAX && is_executable(path);
    for (const char *p = list ? list : "/bin:/usr/bin";; p++) {
        int n = (int)strcspn(p, ":");

        if (snprintf(path, PATH_MAX, "%.*s%s%s", n, p, n > 0 ? "/" : "", command) < PATH_MAX && is_executable(path))
            return true;
        p += n;
        if (*p == 0)
            return false;
    }
}

/* Bytes that cannot be read are zero. */
static void read_at(const char *path, uint64_t offset, void *out, size_t n)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);

    memset(out, 0, n);
    if (fd < 0)
        return;
    if (pread(fd, out, n, (off_t)offset) < 0)
        memset(out, 0, n);
    close(fd);
}

/* Returns the command that the text after "#!" runs, or NULL. */
static const char *interpreter_of(char *line)
{
    char *rest = NULL;
    const char *first, *word;

    line[strcspn(line, "\n")] = 0;
    first = strtok_r(line, " \t", &rest);
    if (!first || strcmp(basename(first), "env") != 0)
        return first;
    do
        word = strtok_r(NULL, " \t", &rest);
    while (word && (word[0] == '-' || strchr(word, '=')));
    return word;
}

static const char *problem_of_privileges(const char *path)
{
    struct statvfs fs;
    struct stat st;

    if (stat(path, &st) != 0 || (statvfs(path, &fs) == 0 && (fs.f_flag & ST_NOSUID)))
        return NULL;
    if (getuid() != 0 && getxattr(path, "security.capability", NULL, 0) > 0)
        return "has file capabilities";
    if (prctl(PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0) == 1)
        return NULL;
    if ((st.st_mode & S_ISUID) && st.st_uid != getuid())
        return "is setuid";
    return (st.st_mode & S_ISGID) && (st.st_mode & S_IXGRP) && st.st_gid != getgid() ? "is setgid" : NULL;
}

static bool get_linker(const char *path, const union head *head, char linker[PATH_MAX])
{
    for (uint64_t i = 0; i < head->elf.e_phnum; i++) {
        ElfW(Phdr) segment;

        read_at(path, head->elf.e_phoff + i * sizeof segment, &segment, sizeof segment);
        if (segment.p_type == PT_INTERP) {
            read_at(path, segment.p_offset, linker, PATH_MAX);
            linker[PATH_MAX - 1] = 0;
            return true;
        }
    }
    return false;
}

/* The library is built like the tool. */
static const char *problem_of_format(const char *path, const union head *head)
{
    char linker[PATH_MAX];
    union head own;

    read_at("/proc/self/exe", 0, &own, sizeof own);
    if (memcmp(head->text, ELFMAG, SELFMAG) != 0 || memcmp(own.text, ELFMAG, SELFMAG) != 0)
        return NULL;
    if (memcmp(head->text, own.text, EI_DATA + 1) != 0 || head->elf.e_machine != own.elf.e_machine)
        return "is built for another architecture";
    if (!get_linker(path, head, linker))
        return "is statically linked";
    return strstr(linker, "ld-musl") ? "uses musl instead of glibc" : NULL;
}

static bool contains(struct hf_slice file, const char *text)
{
    return memmem(file.ptr, file.len, text, strlen(text)) != NULL;
}

/* A message identifies SQLite in stripped programs, and also where it was translated to Go. The header of its files
 * would not, because programs that only recognize such files contain that too. */
static bool has_unreached_sqlite(struct hf_slice file)
{
    return contains(file, "malformed database schema (%s)") &&
           !contains(file, "is not allowed in NODE_OPTIONS") && /* Node.js runs the script of `holdfast exec` */
           !contains(file, "libholdfast-sqlite") && !contains(file, "HOLDFAST_SQLITE_"); /* it loads the extension */
}

static bool has_own_sqlite(const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    void *bytes = MAP_FAILED;
    bool is_found = false;
    struct stat st;

    if (fd < 0)
        return false;
    if (fstat(fd, &st) == 0)
        bytes = mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
    if (bytes != MAP_FAILED) {
        is_found = has_unreached_sqlite(hf_slice(bytes, (size_t)st.st_size));
        munmap(bytes, (size_t)st.st_size);
    }
    close(fd);
    return is_found;
}

/* The file that the kernel runs for a command. */
struct program {
    char path[PATH_MAX];
    union head head;
    bool is_interpreter;
};

static bool resolve(const char *command, struct program *p)
{
    for (int depth = 0; depth <= INTERPRETERS_MAX && command && find(command, p->path); depth++) {
        p->is_interpreter = depth > 0;
        read_at(p->path, 0, p->head.text, HEAD_BYTES);
        p->head.text[HEAD_BYTES] = 0;
        if (strncmp(p->head.text, "#!", 2) != 0)
            return true;
        command = interpreter_of(p->head.text + 2);
    }
    return false;
}

/* These run one of their arguments with the same environment, even if they are statically linked. */
static bool is_wrapper(const char *command)
{
    static const char *const names[] = {"catatonit", "chrt",    "dumb-init", "env",     "gosu",       "ionice",
                                        "nice",      "nohup",   "runuser",   "setpriv", "setsid",     "stdbuf",
                                        "su-exec",   "taskset", "timeout",   "tini",    "tini-static"};

    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        if (strcmp(basename(command), names[i]) == 0)
            return true;
    return false;
}

/* A wrapper's command is taken to be its first argument that names a program. That is a guess, so it refuses nothing.
 */
static void warn_of_own_sqlite(char *const *words)
{
    struct program p;

    while (*words && (is_wrapper(*words) || !resolve(*words, &p)))
        words++;
    if (*words && has_own_sqlite(p.path))
        hf_tool_error("warning: %s has its own copy of SQLite, which the extension does not reach, so it cannot open "
                      "the cluster's databases. " REMEDY ". --no-check omits this warning",
                      p.path);
}

bool program_check(char *const *words)
{
    const char *problem;
    struct program p;

    if (!resolve(words[0], &p))
        return true;
    problem = is_wrapper(words[0]) ? NULL : problem_of_format(p.path, &p.head);
    if (!problem)
        problem = problem_of_privileges(p.path);
    if (problem)
        return hf_tool_fail(false,
                            "cannot preload the extension into %s: %s%s %s. %sUse --no-check if it loads or links the "
                            "extension itself, or only starts another program",
                            words[0], p.is_interpreter ? "its interpreter " : "it", p.is_interpreter ? p.path : "",
                            problem, has_own_sqlite(p.path) ? REMEDY ". " : "");
    warn_of_own_sqlite(words);
    return true;
}
