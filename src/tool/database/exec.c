/* exec.c: `holdfast exec`, which runs a program with the SQLite extension. */
#include "tool/exec.h"

#include "base/mem.h"
#include "database/access.h"
#include "database/program.h"
#include "extension/link.h"
#include "tool/options.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define LIBRARY     "libholdfast-sqlite.so"
#define NODE_SCRIPT "holdfast-sqlite.cjs"
#ifndef HF_LIBRARY_DIR /* the build defines both */
#define HF_LIBRARY_DIR      "/usr/lib"
#define HF_LIBRARY_FROM_BIN "../lib"
#endif
#define CHECKED_LINKS_MAX 16

enum { CANNOT_RUN = 126, NOT_FOUND = 127 }; /* as in a shell */

struct links {
    struct hf_buf directories; /* a list with colons */
    bool is_given;
    char names[CHECKED_LINKS_MAX][HF_LINK_NAME_SIZE];
    size_t n;
};

static void print_help(void)
{
    printf(
        "usage: holdfast exec [options] [--] PROGRAM [ARGUMENT...]\n\n"
        "Runs a program with the SQLite extension. If the program or its children use the system's SQLite,\n"
        "better-sqlite3 or node:sqlite, they open a database of the cluster through a link (see holdfast database\n"
        "link), or as file:NAME?vfs=holdfast. Any other copy of SQLite must load " LIBRARY ", whose\n"
        "path is in HOLDFAST_SQLITE_LIBRARY. A program that contains such a copy is started after a warning.\n\n"
        "The program gets the connection options as variables, but never the password or key of\n" HF_SERVICE_SETTINGS
        ". It is not started if it cannot be preloaded, if the directories have no link, or if the\n"
        "cluster refuses the login or all linked databases. If the cluster is unavailable, it is started after a\n"
        "warning.\n\n"
        "      --links DIR             follow the links that are directly in this directory (or HOLDFAST_LINKS);\n"
        "                              repeat it for several, or use '' for none. Default: the current directory\n"
        "      --no-check              do not examine the program, the links or the cluster\n"
        "%s\n"
        "Exit status: that of the program; otherwise 1 a check failed, or the library is absent;\n"
        "2 invalid usage; 126 the program cannot be run or preloaded; 127 it was not found.\n",
        hf_tool_options_help);
}

/* ---- the library ----------------------------------------------------------------------------------------- */

static bool has_library(const char *base, const char *directory, char path[PATH_MAX])
{
    char *candidate = hf_asprintf("%s/%s/" LIBRARY, base, directory);
    bool is_found = realpath(candidate, path) && access(path, R_OK) == 0;

    hf_free(candidate);
    return is_found;
}

static bool find_library(char path[PATH_MAX])
{
    char own[PATH_MAX] = "";
    char *slash = readlink("/proc/self/exe", own, sizeof own - 1) > 0 ? strrchr(own, '/') : NULL;

    if (slash)
        *slash = 0;
    return (slash && (has_library(own, ".", path) || has_library(own, HF_LIBRARY_FROM_BIN, path))) ||
           has_library("", HF_LIBRARY_DIR, path) ||
           hf_tool_fail(false,
                        LIBRARY " is neither in %s nor in " HF_LIBRARY_DIR ": install the package libholdfast-sqlite",
                        own);
}

static void append_to_variable(const char *name, const char *element)
{
    const char *before = getenv(name);
    char *list = before && *before ? hf_asprintf("%s:%s", before, element) : hf_strdup(element);

    setenv(name, list, 1);
    hf_free(list);
}

/* Old versions of Node.js do not understand quotes, so only a path that needs them gets them. */
static void put_node_word(struct hf_buf *options, const char *word)
{
    const char *quote = strpbrk(word, " \"") ? "\"" : "";

    hf_buf_printf(options, "%s", quote);
    for (const char *p = word; *p; p++)
        hf_buf_printf(options, "%s%c", *quote && strchr("\"\\", *p) ? "\\" : "", *p);
    hf_buf_printf(options, "%s", quote);
}

/* With its permission model, Node.js could not read the script, and would not start. */
static bool restricts_node(char *const *words, const char *options)
{
    static const char *const flags[] = {"--permission", "--experimental-permission"};

    for (size_t i = 0; i < sizeof flags / sizeof *flags; i++) {
        if (options && strstr(options, flags[i]))
            return true;
        for (char *const *word = words; *word; word++)
            if (strcmp(*word, flags[i]) == 0)
                return true;
    }
    return false;
}

/* The script precedes those of the user, which may open a database. Node.js does not start if a script is absent, as
 * this one is beside the library of an earlier release. */
static void export_node_script(const char *library, char *const *words)
{
    char *script = hf_asprintf("%.*s" NODE_SCRIPT, (int)(basename(library) - library), library);
    const char *before = getenv("NODE_OPTIONS");
    struct hf_buf options = {0};

    hf_buf_printf(&options, "--require ");
    put_node_word(&options, script);
    if (before && *before)
        hf_buf_printf(&options, " %s", before);
    hf_buf_put_u8(&options, 0);
    if (access(script, R_OK) == 0 && !restricts_node(words, before))
        setenv("NODE_OPTIONS", (const char *)options.data, 1);
    hf_buf_free(&options);
    hf_free(script);
}

/* The dynamic linker has no escapes. A space separates the elements of LD_PRELOAD, but not those of its search path. */
static bool export_library(char *const *words)
{
    char path[PATH_MAX], *name = path;

    if (!find_library(path))
        return false;
    if (strpbrk(path, ":;"))
        return hf_tool_fail(false, "cannot preload %s, because its path contains ':' or ';'", path);
    setenv("HOLDFAST_SQLITE_LIBRARY", path, 1);
    export_node_script(path, words);
    if (strchr(path, ' ')) {
        name = basename(path);
        name[-1] = 0;
        append_to_variable("LD_LIBRARY_PATH", path);
    }
    append_to_variable("LD_PRELOAD", name);
    return true;
}

/* ---- links ----------------------------------------------------------------------------------------------- */

static void add_link(void *data, const struct hf_link *link)
{
    struct links *links = data;

    hf_link_add_marker(link->path); /* the link may have been copied without it */
    if (strcmp(link->path, link->target) != 0)
        hf_link_add_marker(link->target);
    if (links->n < CHECKED_LINKS_MAX)
        snprintf(links->names[links->n], HF_LINK_NAME_SIZE, "%s", link->name);
    links->n++;
}

static bool add_directory(struct links *links, const char *directory)
{
    char *path = access_absolute(directory), real[PATH_MAX];
    struct stat st;
    bool ok = false;

    if (strchr(path, ':')) {
        hf_tool_error("%s cannot be a directory of links, because its path contains ':'", path);
    } else if (!realpath(path, real) || stat(real, &st) != 0 || !S_ISDIR(st.st_mode)) {
        hf_tool_error("%s is not a directory (--links or " HF_LINKS_VARIABLE ")", path);
    } else {
        hf_buf_printf(&links->directories, "%s%s", links->directories.len != 0 ? ":" : "", path);
        hf_link_visit(real, add_link, links);
        ok = true;
    }
    hf_free(path);
    return ok;
}

static bool add_directories(struct links *links, const char *list)
{
    char *copy = hf_strdup(list), *rest = NULL;
    const char *directory = strtok_r(copy, ":", &rest);
    bool ok = true;

    for (; directory && ok; directory = strtok_r(NULL, ":", &rest))
        ok = add_directory(links, directory);
    hf_free(copy);
    return ok;
}

static bool take_links(const struct hf_option *option, char *list) // NOLINT(readability-non-const-parameter)
{
    return add_directories(option->data, list);
}

static bool export_links(struct links *links)
{
    const char *list = getenv(HF_LINKS_VARIABLE);

    if (!links->is_given && !add_directories(links, list ? list : "."))
        return false;
    hf_buf_put_u8(&links->directories, 0);
    setenv(HF_LINKS_VARIABLE, (const char *)links->directories.data, 1);
    return true;
}

/* ---- the cluster ----------------------------------------------------------------------------------------- */

enum verdict { USABLE, UNDECIDED, REFUSED };

static void print_cause(const char *context, const char *database, const char *why)
{
    hf_tool_fail_once(&(int){HF_TOOL_OK}, HF_TOOL_FAILED, "%s%s: %s", context, database, why);
}

/* Without links, the program's URIs name the databases, and perhaps the users. One link that fails must not stop a
 * program that has others, and an outage must not stop a service from starting. */
static enum verdict check_databases(const struct links *links)
{
    enum verdict verdict = links->n == 0 || links->n > CHECKED_LINKS_MAX ? UNDECIDED : REFUSED;

    for (size_t i = 0; i == 0 || (i < links->n && i < CHECKED_LINKS_MAX); i++) {
        char why[HF_WIRE_WHY_BYTES];
        enum hf_wire_result result = access_check(links->n != 0 ? links->names[i] : "default", why);

        if (result == HF_WIRE_OK) {
            verdict = USABLE;
        } else if (result == HF_WIRE_MISCONFIGURED || strstr(why, "WRONGPASS")) {
            print_cause("cannot use the cluster", "", why);
            return REFUSED;
        } else if (result != HF_WIRE_DENIED && result != HF_WIRE_NO_DATABASE) {
            print_cause("starting the program, although the cluster is unavailable", "", why);
            return UNDECIDED;
        } else if (links->n != 0) {
            print_cause("cannot open the database ", links->names[i], why);
        }
    }
    return verdict;
}

static bool check_cluster(struct hf_tool *tool, const struct links *links)
{
    enum verdict verdict;

    if (links->n == 0 && links->directories.len > 1)
        return hf_tool_fail(false,
                            "there is no link in %s, so the program would use local files. Run `holdfast database "
                            "link`, name the link's directory with --links, or use --links '' if the program opens "
                            "only file:NAME?vfs=holdfast",
                            (const char *)links->directories.data);
    if (tool->is_default)
        access_add_members(tool);
    verdict = check_databases(links);
    if (verdict == USABLE && !tool->is_default)
        access_add_members(tool);
    return verdict != REFUSED;
}

/* ---- the command line ------------------------------------------------------------------------------------ */

static int prepare(struct hf_tool *tool, struct links *links, char **words, bool checks)
{
    const char *user = tool->user;

    tool->user = NULL; /* the program may supply the password itself */
    if (!export_links(links) || !hf_tool_default_server(tool))
        return HF_TOOL_USAGE;
    tool->user = user;
    if (!export_library(words))
        return HF_TOOL_FAILED;
    if (checks && !program_check(words))
        return CANNOT_RUN;
    /* A service that root starts may continue as a user who must not have the node's secrets. */
    if (tool->local.has_password)
        tool->password = NULL;
    if (tool->local.has_certificate)
        tool->cert_file = tool->key_file = NULL;
    access_export(tool);
    return !checks || check_cluster(tool, links) ? HF_TOOL_OK : HF_TOOL_FAILED;
}

static int run(struct hf_tool *tool, struct links *links, char **words, bool checks)
{
    sighandler_t inherited = signal(SIGPIPE, SIG_IGN);
    char why[128];
    int code;

    if (!words[0])
        return hf_tool_fail(HF_TOOL_USAGE, "exec needs a program (try holdfast exec --help)");
    code = prepare(tool, links, words, checks);
    if (code != HF_TOOL_OK)
        return code;
    signal(SIGPIPE, inherited);
    execvp(words[0], words);
    code = errno == ENOENT ? NOT_FOUND : CANNOT_RUN;
    return hf_tool_fail(code, "cannot run %s: %s", words[0], strerror_r(errno, why, sizeof why));
}

int hf_tool_exec(struct hf_tool *tool, int argc, char **argv)
{
    struct links links = {0};
    bool is_unchecked = false;
    const struct hf_option options[] = {
        {"--links", .needs = "a directory", .flag = &links.is_given, .take = take_links, .data = &links},
        {"--no-check", .flag = &is_unchecked},
        {0},
    };
    int i = hf_options_read(tool, options, argc, argv, 1), code;

    if (i < 0)
        code = HF_TOOL_USAGE;
    else if (i == argc || argv[i][0] != '-')
        code = run(tool, &links, argv + i, !is_unchecked);
    else if (strcmp(argv[i], "--") == 0)
        code = run(tool, &links, argv + i + 1, !is_unchecked);
    else
        code = hf_options_unknown(argc, argv, i, print_help);
    hf_buf_free(&links.directories);
    return code;
}
