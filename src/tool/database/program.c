/* program.c: examines executable files. See program.h. */
#include "database/program.h"

#include "tool/tools.h"

#include <fcntl.h>
#include <limits.h>
#include <link.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#define INTERPRETERS_MAX 8
#define HEAD_BYTES       256 /* the kernel reads no more of a script */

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

bool program_can_preload(const char *command)
{
    const char *next = command;
    union head head = {.text = ""};
    char path[PATH_MAX];

    for (int depth = 0; depth <= INTERPRETERS_MAX && next && find(next, path); depth++) {
        const char *problem;

        read_at(path, 0, head.text, HEAD_BYTES);
        if (strncmp(head.text, "#!", 2) == 0) {
            next = interpreter_of(head.text + 2);
            continue;
        }
        problem = problem_of_format(path, &head);
        if (!problem)
            problem = problem_of_privileges(path);
        return !problem || hf_tool_fail(false,
                                        "cannot preload the extension into %s: %s%s %s. Use --no-check if it loads or "
                                        "links the extension itself, or only starts another program",
                                        command, depth > 0 ? "its interpreter " : "it", depth > 0 ? path : "", problem);
    }
    return true;
}
