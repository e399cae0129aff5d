/* input.c: maps an input file into memory, by way of a temporary file if it is a pipe, compressed or in another
 * encoding. See input.h. */
#include "tool/input.h"

#include "base/mem.h"
#include "base/utf8.h"

#include <errno.h>
#include <fcntl.h>
#include <iconv.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zlib.h>
#include <zstd.h>

#define COPY_BYTES     (256u << 10)
#define RELEASE_BYTES  (8u << 20) /* a multiple of every page size */
#define HEAD_BYTES     512u       /* enough to recognize any format */
#define WINDOW_LOG_MAX 30         /* of zstd --long */
#define MAGIC(text)    {(const uint8_t *)(text), sizeof(text) - 1}

static bool report(const char *what, const char *name, const char *advice)
{
    char reason[128];

    return hf_tool_fail(false, "cannot %s %s: %s%s", what, name, strerror_r(errno, reason, sizeof reason), advice);
}

static bool report_temporary(const char *tmp)
{
    return report("write a temporary file in", hf_tool_tmp_dir(tmp), "; --tmp DIR selects another directory");
}

static bool has_at(struct hf_slice bytes, size_t at, struct hf_slice magic)
{
    return bytes.len >= at + magic.len && memcmp(bytes.ptr + at, magic.ptr, magic.len) == 0;
}

/* ---- mappings -------------------------------------------------------------------------------------------- */

static bool map(struct hf_input *in, int fd)
{
    struct stat st;
    void *at = NULL;

    if (fstat(fd, &st) != 0 ||
        (st.st_size != 0 && (at = mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_PRIVATE, fd, 0)) == MAP_FAILED))
        return report("read", in->name, "");
    hf_input_unmap(in->bytes);
    in->bytes = hf_slice(at, (size_t)st.st_size);
    return true;
}

void hf_input_unmap(struct hf_slice bytes)
{
    if (bytes.len != 0)
        munmap((void *)(uintptr_t)bytes.ptr, bytes.len);
}

void hf_input_release(struct hf_slice bytes, size_t at, size_t *released)
{
    size_t end = at == bytes.len ? at : at - at % RELEASE_BYTES;

    if (end <= *released)
        return;
    (void)madvise((void *)(uintptr_t)(bytes.ptr + *released), end - *released, MADV_DONTNEED);
    *released = end;
}

/* The number of the line that contains a byte, from 1. */
static uint64_t line_at(struct hf_slice bytes, size_t at)
{
    uint64_t line = 1;
    size_t released = 0;

    for (size_t i = 0; i < at; i++) {
        if (bytes.ptr[i] != '\r' && (bytes.ptr[i] != '\n' || (i != 0 && bytes.ptr[i - 1] == '\r')))
            continue;
        line++;
        hf_input_release(bytes, i, &released);
    }
    return line;
}

/* ---- temporary files ------------------------------------------------------------------------------------- */

struct copy {
    struct hf_input *in;
    FILE *out;
    size_t n_written;
    bool is_named; /* needs_path has decided */
    uint8_t source[COPY_BYTES], plain[COPY_BYTES];
};

char *hf_input_make_folder(const char *tmp)
{
    char *folder = hf_asprintf("%s/holdfast-import-XXXXXX", hf_tool_tmp_dir(tmp));

    if (mkdtemp(folder))
        return folder;
    report_temporary(tmp);
    hf_free(folder);
    return NULL;
}

static void remove_name(struct hf_input *in)
{
    if (in->folder) {
        hf_tool_remove_database(in->copy);
        (void)rmdir(in->folder);
    }
    hf_free(in->folder);
    hf_free(in->copy);
    in->path = in->folder = in->copy = NULL;
}

bool hf_input_may_continue(const struct hf_input *in)
{
    return (!hf_tool_is_stopped() && (!in->poll || in->poll(in->data))) ||
           hf_tool_fail(false, "interrupted; nothing was imported");
}

static struct copy *begin_copy(struct hf_input *in)
{
    struct copy *c = hf_calloc(1, sizeof *c);

    c->in = in;
    return c;
}

static bool create_file(struct copy *c, bool may_need_path)
{
    struct hf_input *in = c->in;

    in->folder = hf_input_make_folder(in->tmp);
    in->path = in->copy = in->folder ? hf_asprintf("%s/input", in->folder) : NULL;
    if (in->copy && (c->out = fopen(in->copy, "w+e")) == NULL)
        report_temporary(in->tmp);
    if (!may_need_path)
        remove_name(in);
    return c->out != NULL;
}

/* A file without a name disappears however the program ends. */
static bool decide_on_name(struct copy *c)
{
    if (fflush(c->out) != 0)
        return report_temporary(c->in->tmp);
    c->is_named = c->in->copy && c->in->needs_path(c->in->copy);
    if (c->is_named)
        hf_tool_catch_signals();
    else
        remove_name(c->in);
    return true;
}

static bool put(struct copy *c, const uint8_t *bytes, size_t n)
{
    if (fwrite(bytes, 1, n, c->out) != n)
        return report_temporary(c->in->tmp);
    c->n_written += n;
    return hf_input_may_continue(c->in) &&
           (!c->in->copy || c->is_named || c->n_written < HEAD_BYTES || decide_on_name(c));
}

static bool end_copy(struct copy *c, bool is_ok)
{
    is_ok = is_ok && decide_on_name(c) && map(c->in, fileno(c->out));
    if (c->out)
        (void)fclose(c->out);
    hf_free(c);
    return is_ok;
}

/* ---- decompression --------------------------------------------------------------------------------------- */

static bool is_gzip(struct hf_slice head)
{
    return has_at(head, 0, (struct hf_slice)MAGIC("\x1f\x8b"));
}

/* pzstd begins with a skippable frame of four bytes. That of a backup is longer. */
static bool is_zstd(struct hf_slice head)
{
    return has_at(head, 0, (struct hf_slice)MAGIC("\x28\xb5\x2f\xfd")) ||
           has_at(head, 0, (struct hf_slice)MAGIC("\x50\x2a\x4d\x18\x04\0\0\0"));
}

/* Fills c->source, unless the input ends. */
static bool read_piece(struct copy *c, int fd, size_t *n)
{
    for (*n = 0; *n < COPY_BYTES;) {
        ssize_t got = read(fd, c->source + *n, COPY_BYTES - *n);

        if (!hf_input_may_continue(c->in))
            return false;
        if (got < 0 && errno != EINTR)
            return report("read", c->in->name, "");
        if (got == 0)
            break;
        *n += got > 0 ? (size_t)got : 0;
    }
    return true;
}

static bool report_damage(const struct copy *c, const char *format, const char *fault)
{
    return hf_tool_fail(false, "the %s data of %s is %s; nothing was imported", format, c->in->name, fault);
}

/* A file may have several members. Padding may follow them. */
static bool copy_gzip(struct copy *c, int fd, size_t n)
{
    z_stream z = {.next_in = c->source, .avail_in = (uInt)n};
    int rc = inflateInit2(&z, MAX_WBITS + 16);
    bool is_ok = true;

    while (is_ok && (rc == Z_OK || rc == Z_STREAM_END)) {
        if (z.avail_in == 0) {
            is_ok = read_piece(c, fd, &n);
            z.next_in = c->source;
            z.avail_in = (uInt)n;
        }
        if (!is_ok || (rc == Z_STREAM_END && (z.avail_in == 0 || *z.next_in != 0x1f)))
            break;
        if (rc == Z_STREAM_END)
            (void)inflateReset(&z);
        z.next_out = c->plain;
        z.avail_out = COPY_BYTES;
        rc = inflate(&z, Z_NO_FLUSH);
        is_ok = put(c, c->plain, COPY_BYTES - z.avail_out);
    }
    if (is_ok && rc == Z_STREAM_END && z.avail_in != 0 && *z.next_in != 0)
        is_ok = report_damage(c, "gzip", "followed by other data");
    (void)inflateEnd(&z);
    return is_ok && (rc == Z_STREAM_END || report_damage(c, "gzip", rc == Z_BUF_ERROR ? "truncated" : "damaged"));
}

static bool copy_zstd(struct copy *c, int fd, size_t n)
{
    ZSTD_DCtx *z = ZSTD_createDCtx();
    size_t rc = z ? ZSTD_DCtx_setParameter(z, ZSTD_d_windowLogMax, WINDOW_LOG_MAX) : SIZE_MAX;
    bool is_ok = true;

    while (is_ok && n != 0 && !ZSTD_isError(rc)) {
        ZSTD_inBuffer from = {c->source, n, 0};

        while (is_ok && from.pos < from.size && !ZSTD_isError(rc)) {
            ZSTD_outBuffer to = {c->plain, COPY_BYTES, 0};

            rc = ZSTD_decompressStream(z, &to, &from);
            is_ok = put(c, c->plain, to.pos);
        }
        is_ok = is_ok && (ZSTD_isError(rc) || read_piece(c, fd, &n));
    }
    ZSTD_freeDCtx(z);
    if (is_ok && ZSTD_isError(rc))
        return hf_tool_fail(false, "cannot decompress the zstd data of %s: %s; nothing was imported", c->in->name,
                            ZSTD_getErrorName(rc));
    return is_ok && (rc == 0 || report_damage(c, "zstd", "truncated"));
}

/* The file is created after the first read, so that a signal during the wait for a pipe leaves nothing behind. */
static bool copy_from(struct copy *c, int fd)
{
    size_t n;
    bool is_ok = read_piece(c, fd, &n) && create_file(c, c->in->needs_path != NULL);

    if (is_ok && is_gzip(hf_slice(c->source, n)))
        return copy_gzip(c, fd, n);
    if (is_ok && is_zstd(hf_slice(c->source, n)))
        return copy_zstd(c, fd, n);
    while (is_ok && n != 0)
        is_ok = put(c, c->source, n) && read_piece(c, fd, &n);
    return is_ok;
}

static bool copy_input(struct hf_input *in, int fd)
{
    struct copy *c = begin_copy(in);

    return end_copy(c, copy_from(c, fd));
}

static bool is_plain_file(int fd)
{
    uint8_t head[8] = {0};
    struct stat st;

    return fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && lseek(fd, 0, SEEK_CUR) == 0 &&
           pread(fd, head, sizeof head, 0) >= 0 && !is_gzip(hf_slice(head, sizeof head)) &&
           !is_zstd(hf_slice(head, sizeof head));
}

bool hf_input_open(struct hf_input *in, const char *path)
{
    bool is_stdin = strcmp(path, "-") == 0 || strcmp(path, "/dev/stdin") == 0, is_plain, is_ok;
    int fd = is_stdin ? dup(STDIN_FILENO) : open(path, O_RDONLY | O_CLOEXEC);

    in->name = is_stdin ? HF_INPUT_STDIN : path;
    in->path = is_stdin ? NULL : path;
    if (fd < 0)
        return report("read", in->name, "");
    is_plain = is_plain_file(fd);
    if (isatty(fd))
        is_ok = hf_tool_fail(false, "%s is a terminal; specify a file, or use a pipe", in->name);
    else if (is_plain && !(in->needs_path && in->needs_path(is_stdin ? "/dev/stdin" : path)))
        is_ok = map(in, fd);
    else if (is_plain && !is_stdin)
        is_ok = true;
    else
        is_ok = copy_input(in, fd);
    close(fd);
    return is_ok;
}

void hf_input_close(struct hf_input *in)
{
    hf_input_unmap(in->bytes);
    in->bytes = hf_slice(NULL, 0);
    remove_name(in);
}

bool hf_input_check_format(const char *name, struct hf_slice bytes)
{
    static const struct {
        struct hf_slice magic;
        size_t at;
        const char *program;
    } compressions[] = {
        {MAGIC("\xfd\x37zXZ"), 0, "xz"}, {MAGIC("1AY&SY"), 4, "bzip2"}, {MAGIC("\x04\x22\x4d\x18"), 0, "lz4"}};
    static const struct hf_slice zip = MAGIC("PK\x03\x04"), seven = MAGIC("7z\xbc\xaf"), tar = MAGIC("ustar"),
                                 xls = MAGIC("\xd0\xcf\x11\xe0");

    for (size_t i = 0; i < sizeof compressions / sizeof compressions[0]; i++)
        if (has_at(bytes, compressions[i].at, compressions[i].magic))
            return hf_tool_fail(false, "%s is compressed with %s; use `%s -dc FILE | holdfast import -`", name,
                                compressions[i].program, compressions[i].program);
    if (is_gzip(bytes) || is_zstd(bytes))
        return hf_tool_fail(false, "%s is compressed twice; decompress it once first", name);
    if (has_at(bytes, 0, xls) || (has_at(bytes, 0, zip) && (strcasestr(name, ".xls") || strcasestr(name, ".ods"))))
        return hf_tool_fail(false, "%s is a workbook; save each sheet as CSV", name);
    if (has_at(bytes, 0, zip) || (has_at(bytes, 257, tar) && memchr(bytes.ptr, 0, 257)))
        return hf_tool_fail(false, "%s is a tar or zip file; extract it first", name);
    return !has_at(bytes, 0, seven) || hf_tool_fail(false, "%s is a 7z file; extract it first", name);
}

/* ---- encodings ------------------------------------------------------------------------------------------- */

/* Stops before the first invalid character, and leaves the number of the remaining bytes in *left. */
static bool copy_converted(struct copy *c, iconv_t converter, size_t *left)
{
    struct hf_slice bytes = c->in->bytes;
    char *from = (char *)(uintptr_t)bytes.ptr;
    bool is_ok = true, has_more = true;
    size_t released = 0;

    for (*left = bytes.len; is_ok && has_more;) {
        char *to = (char *)c->plain;
        size_t room = COPY_BYTES, part = *left < COPY_BYTES / 8 ? *left : COPY_BYTES / 8, rest = part;

        /* Some converters hold back a character until they are flushed. */
        (void)iconv(converter, part != 0 ? &from : NULL, &rest, &to, &room);
        has_more = rest != part;
        *left -= part - rest;
        is_ok = put(c, c->plain, COPY_BYTES - room);
        hf_input_release(bytes, bytes.len - *left, &released);
    }
    return is_ok;
}

static bool convert(struct hf_input *in, const char *encoding)
{
    iconv_t converter = iconv_open("UTF-8", encoding);
    size_t left = 0;
    struct copy *c;
    bool is_ok;

    if ((intptr_t)converter == -1)
        return hf_tool_fail(false, "the encoding %s is unknown; `iconv --list` prints the names", encoding);
    remove_name(in);
    c = begin_copy(in);
    is_ok = end_copy(c, create_file(c, false) && copy_converted(c, converter, &left));
    iconv_close(converter);
    if (is_ok && left != 0)
        return hf_tool_fail(false,
                            "%s, line %" PRIu64 ": the text is not valid %s; --encoding NAME selects another "
                            "encoding; nothing was imported",
                            in->name, line_at(in->bytes, in->bytes.len), encoding);
    return is_ok;
}

/* No encoding is guessed: most bytes are valid in many code pages. UTF-16 without a byte order mark has zero bytes. */
bool hf_input_decode(struct hf_input *in, const char *encoding)
{
    struct hf_slice text = in->bytes;
    size_t at = 0, released = 0;

    if (encoding)
        return convert(in, encoding);
    for (size_t n = 1; n != 0 && at < text.len; at += n) {
        if (!hf_input_may_continue(in))
            return false;
        n = strnlen((const char *)text.ptr + at, text.len - at < COPY_BYTES ? text.len - at : COPY_BYTES);
        n = hf_utf8_valid_len(hf_slice(text.ptr + at, n));
        hf_input_release(text, at + n, &released);
    }
    return at == text.len ||
           hf_tool_fail(false,
                        "%s, line %" PRIu64 ": the text is not UTF-8; specify its encoding, as in --encoding "
                        "windows-1250 or --encoding utf-16; nothing was imported",
                        in->name, line_at(text, at));
}
