/* encrypt.c: `holdfast archive encrypt`, which makes an encrypted object of the tier from a segment file. */
#include "replay/subcommands.h"

#include "records/tiered.h"
#include "tool/options.h"
#include "uv/uv_env.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

static void print_help(void)
{
    printf("usage: holdfast archive encrypt FILE OBJECT --key-file FILE --out DIR\n\n"
           "Replaces an encrypted object that the tier has lost. FILE is the segment, topics/ID.seg of a restored\n"
           "directory, and OBJECT the name that HF.TIER SEGMENTS shows for it. The command writes DIR/OBJECT, unless\n"
           "that exists. Copy the result to the same name in the tier.\n\n"
           "      --key-file FILE         a key file with the key whose ID is in the name\n"
           "      --out DIR               an existing directory\n");
}

struct segment_file {
    FILE *file;
    uint8_t bytes[HF_TIERED_PIECE_BYTES];
};

static int read_file(void *data, uint64_t offset, struct hf_slice *out)
{
    struct segment_file *f = data;

    if (fseeko(f->file, (off_t)offset, SEEK_SET) != 0)
        return HF_E_IO;
    *out = hf_slice(f->bytes, fread(f->bytes, 1, sizeof f->bytes, f->file));
    return out->len != 0 ? 0 : HF_E_IO;
}

static int write_object(struct hf_object_store *store, const struct hf_keys *keys, const char *path, const char *name)
{
    struct segment_file f = {.file = fopen(path, "rbe")};
    struct hf_object_call call = {0};
    int code = HF_TOOL_OK;
    struct stat st;

    if (!f.file)
        return hf_tool_fail(HF_TOOL_FAILED, "cannot read %s: %s", path, hf_strerror(hf_err_from_errno(errno)));
    if (fstat(fileno(f.file), &st) != 0 || !S_ISREG(st.st_mode) || st.st_size == 0)
        code = hf_tool_fail(HF_TOOL_FAILED, "%s is not a segment file", path);
    else if (store->get(store, name, 0, f.bytes, 1, &call) == 0)
        code = hf_tool_fail(HF_TOOL_FAILED, "the object %s exists; nothing was written", name);
    else if (hf_tiered_put(store, keys, name, &(struct hf_object_source){(uint64_t)st.st_size, read_file, &f}, &call) !=
             0)
        code = hf_tool_fail(HF_TOOL_FAILED, "%s", call.why);
    fclose(f.file);
    return code;
}

int hf_archive_encrypt_command(struct hf_tool *tool, int argc, char **argv)
{
    const char *operands[2] = {0}, *key_file = NULL, *out = NULL;
    const struct hf_option options[] = {{"--key-file", .text = &key_file}, {"--out", .text = &out}, {0}};
    struct hf_object_store *store = NULL;
    struct hf_keys *keys = NULL;
    char why[512], *dir;
    struct hf_fs fs;
    int code = HF_TOOL_USAGE;

    if (!hf_options_parse(tool, options, argc, argv, print_help, operands, 2, &code))
        return code;
    if (!operands[1] || !key_file || !out)
        return hf_tool_fail(HF_TOOL_USAGE, "archive encrypt needs FILE, OBJECT, --key-file and --out");
    if (!hf_tiered_key_id(operands[1], NULL))
        return hf_tool_fail(HF_TOOL_USAGE, "%s is not the name of an encrypted object; copy the file as it is",
                            operands[1]);
    if ((dir = realpath(out, NULL)) == NULL)
        return hf_tool_fail(HF_TOOL_FAILED, "cannot use %s: %s", out, hf_strerror(hf_err_from_errno(errno)));
    hf_uv_fs_init(&fs);
    if (hf_keys_read(key_file, &keys, why, sizeof why) != 0 ||
        hf_object_store_open(&fs, &(struct hf_object_config){.url = dir, .is_for_group = true}, &store, why,
                             sizeof why) != 0)
        code = hf_tool_fail(HF_TOOL_FAILED, "%s", why);
    else
        code = write_object(store, keys, operands[0], operands[1]);
    if (store)
        store->close(store);
    hf_keys_free(keys);
    free(dir);
    return code;
}
