/* files.c: identifies and validates the files of Redis. Nothing is written unless all are intact. See files.h. */
#include "import/files.h"

#include "base/mem.h"
#include "base/util.h"
#include "import/aof_format.h"

#include <dirent.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <unistd.h>

#define END_MARK_BYTES 40u /* of a diskless transfer; `redis-cli --rdb -` cannot remove it from its output */

static const char *file_name(const char *path)
{
    const char *slash = strrchr(path, '/');

    return slash ? slash + 1 : path;
}

/* ---- one file -------------------------------------------------------------------------------------------- */

/* The caller unmaps the bytes. A copy has no name, so there is nothing else to close. */
static bool map_file(const struct import_files *f, const char *path, struct hf_slice *bytes)
{
    struct hf_input in = {.tmp = f->tmp};
    bool is_ok = hf_input_open(&in, path);

    *bytes = in.bytes;
    return is_ok;
}

static bool refuse_format(const char *name, struct hf_slice bytes)
{
    return hf_input_check_format(name, bytes) &&
           hf_tool_fail(false,
                        "%s is not an RDB file, an append-only file, a backup or a SQLite file; --format csv, tsv or "
                        "sql reads it as text",
                        name);
}

static bool is_end_mark(const struct import_file *file)
{
    uint64_t n = 0;

    for (size_t i = file->start;
         i < file->bytes.len && file->bytes.ptr[i] && strchr("0123456789abcdef", file->bytes.ptr[i]); i++)
        n++;
    return file->start != 0 && n == END_MARK_BYTES && file->start + n == file->bytes.len;
}

static void note_command(struct import_files *f, struct hf_slice name)
{
    static const char *const sweepers[] = {"FLUSHALL", "FLUSHDB", "SWAPDB"};

    f->n_commands++;
    for (size_t i = 0; i < sizeof sweepers / sizeof sweepers[0]; i++)
        if (hf_slice_is(name, sweepers[i]))
            f->sweeper = sweepers[i];
}

/* A crash leaves an incomplete command or transaction at the end of the last file. So does an incomplete copy, or a
 * damaged length anywhere in it. */
static bool check_commands(struct import_files *f, struct import_file *file, const char *name, bool is_last)
{
    uint64_t n_complete = f->n_commands;
    size_t released = 0, summed = file->start;
    enum aof_found found;
    struct aof_reader r;

    aof_open(&r, file->bytes, file->start);
    while ((found = aof_next(&r)) == AOF_COMMAND) {
        note_command(f, r.parser.args.at[0]);
        n_complete = r.is_in_transaction ? n_complete : f->n_commands;
        f->checksum = hf_rdb_crc64(f->checksum, file->bytes.ptr + summed, r.at - summed);
        summed = r.at;
        hf_input_release(file->bytes, r.at, &released);
    }
    aof_close(&r);
    f->n_commands = n_complete;
    file->end = r.complete;
    if (found == AOF_END)
        return true;
    if (found == AOF_TRUNCATED && is_last)
        return hf_tool_fail(f->allows_loss, "%s ends inside a %s, so its last %zu bytes are unusable%s", name,
                            r.is_in_transaction ? "transaction" : "command", file->bytes.len - file->end,
                            f->allows_loss ? "" : "; nothing was imported. " IMPORT_ALLOW_LOSS);
    return hf_tool_fail(false, "%s is %s (byte %zu); nothing was imported. redis-check-aof can examine it", name,
                        found == AOF_TRUNCATED   ? "truncated, and is not the last file"
                        : found == AOF_CONVERTED ? "damaged: its lines end with LF instead of CRLF"
                                                 : "damaged",
                        r.at);
}

/* Takes over the mapping. */
static bool add_file(struct import_files *f, const char *name, struct hf_slice bytes, bool is_last)
{
    struct import_file *file;

    f->at = hf_realloc(f->at, (f->n + 1) * sizeof *f->at);
    file = &f->at[f->n++];
    *file = (struct import_file){.bytes = bytes};
    if (hf_has_prefix_str(bytes, "REDIS") || hf_has_prefix_str(bytes, "VALKEY")) {
        if (f->n != 1)
            return hf_tool_fail(false, "%s contains RDB data, but is not the base file; nothing was imported", name);
        if (!import_check_rdb(name, bytes, &file->start, &f->n_keys, &f->checksum))
            return false;
        f->rdb = hf_slice(bytes.ptr, file->start);
    } else if (bytes.len != 0 && !hf_has_prefix_str(bytes, "*") && !hf_has_prefix_str(bytes, "#")) {
        return refuse_format(name, bytes);
    }
    file->end = file->start;
    return is_end_mark(file) || check_commands(f, file, name, is_last);
}

/* ---- a manifest ------------------------------------------------------------------------------------------ */

/* `gzip -r` renames the files, but not their entries in the manifest. */
static bool add_listed_file(struct import_files *f, const char *manifest, struct hf_slice name, bool is_last)
{
    char *path = hf_asprintf("%s%.*s%.*s.gz", strchr(manifest, '/') ? "" : "./", (int)(file_name(manifest) - manifest),
                             manifest, (int)name.len, (const char *)name.ptr);
    char *dot = strrchr(path, '.');
    bool has_compressed = access(path, F_OK) == 0, is_ok;
    struct hf_slice bytes;

    *dot = 0;
    if (has_compressed && access(path, F_OK) != 0)
        *dot = '.';
    is_ok = map_file(f, path, &bytes) && add_file(f, path, bytes, is_last);
    hf_free(path);
    return is_ok;
}

static bool open_manifest(struct import_files *f, const char *path)
{
    struct hf_buf names = {0};
    struct hf_slice bytes;
    char why[256];
    bool is_ok;

    if (!map_file(f, path, &bytes))
        return false;
    is_ok = aof_read_manifest(bytes, &names, why, sizeof why);
    hf_input_unmap(bytes);
    if (!is_ok)
        hf_tool_error("%s is not a valid manifest: %s", path, why);
    for (struct hf_reader in = hf_reader(hf_buf_slice(&names)); is_ok && hf_reader_left(&in) != 0;) {
        struct hf_slice name = hf_read_slice(&in);

        is_ok = add_listed_file(f, path, name, hf_reader_left(&in) == 0);
    }
    hf_buf_free(&names);
    return is_ok;
}

static bool is_manifest(const char *name)
{
    return fnmatch("*.manifest", name, 0) == 0 || fnmatch("*.manifest.gz", name, 0) == 0;
}

/* Closes dir. Redis writes a new manifest under the prefix "temp-". */
static bool open_directory(struct import_files *f, const char *path, DIR *dir)
{
    const struct dirent *item;
    char *manifest = NULL;
    unsigned n = 0;
    bool is_ok;

    while ((item = readdir(dir)) != NULL)
        if (is_manifest(item->d_name) && item->d_name[0] != '.' && fnmatch("temp-*", item->d_name, 0) != 0 && n++ == 0)
            manifest = hf_asprintf("%s%s%s", path, *file_name(path) ? "/" : "", item->d_name);
    closedir(dir);
    if (n == 0)
        hf_tool_error("the directory %s is not an archive and has no manifest; specify an RDB file, an append-only "
                      "file or an appendonlydir",
                      path);
    else if (n > 1)
        hf_tool_error("the directory %s has several manifests; specify one of them", path);
    is_ok = n == 1 && open_manifest(f, manifest);
    hf_free(manifest);
    return is_ok;
}

/* ---- the operand ----------------------------------------------------------------------------------------- */

/* A replica of Valkey uses the snapshot of its primary as a base, which then lacks the field aof-base. */
static bool check_completeness(const struct import_files *f, const char *path, const char *name)
{
    int64_t is_base = 0;
    const char *lack;

    (void)hf_rdb_file_find_number(f->rdb, "aof-base", &is_base);
    if (fnmatch("*.[0-9]*.incr.aof*", file_name(path), 0) == 0)
        lack = "an incremental file of an append-only directory, and lacks all earlier writes";
    else if (fnmatch("*.[0-9]*.base.[ra][do][bf]*", file_name(path), 0) == 0 || (is_base && f->n_commands == 0))
        lack = "the base file of an append-only directory, and lacks all later writes";
    else
        return true;
    return hf_tool_fail(false,
                        "%s is %s. Import the directory with the manifest, or use --single-file; nothing was "
                        "imported",
                        name, lack);
}

bool import_has_manifest(const char *path)
{
    struct stat st;

    return is_manifest(file_name(path)) || (strcmp(path, "-") != 0 && stat(path, &st) == 0 && S_ISDIR(st.st_mode));
}

bool import_open_files(struct import_files *f, const char *path, struct hf_input *in)
{
    DIR *dir = in->name ? NULL : opendir(path);
    struct hf_slice bytes;

    if (dir)
        return open_directory(f, path, dir);
    if (is_manifest(file_name(path)))
        return open_manifest(f, path);
    if (!in->name && !hf_input_open(in, path))
        return false;
    bytes = in->bytes;
    in->bytes = hf_slice(NULL, 0);
    return add_file(f, in->name, bytes, true) && (f->is_single || check_completeness(f, path, in->name));
}

void import_close_files(struct import_files *f)
{
    for (size_t i = 0; i < f->n; i++)
        hf_input_unmap(f->at[i].bytes);
    hf_free(f->at);
}
