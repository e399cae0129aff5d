/* fuzz_config.c: the inputs that a node reads at startup. Accepted input must be unchanged after it is written and read
 * back; other input must only cause an error message. The first byte selects the kind:
 *
 *   f  a configuration file                  a  a command line, one argument per line
 *   s  DIR/settings without its checksum     w  DIR/settings as it is on disk
 *   i  DIR/identity without its checksum     c  DIR/CURRENT without its checksum
 *   m  a member list (--peers)               t  the text of a member in the log
 *   x  CONFIG SET, one NAME VALUE per line */
#include "fuzz.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/util.h"
#include "config/config.h"
#include "config/table.h"
#include "datadir/identity.h"
#include "sim/disk.h"

#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#define ARGS_MAX 64
#define TEXT_MAX 4096
#define DIR      "d"
#define SETTINGS DIR "/settings"

static char why[1024];

static void put_setting(void *arg, const char *name, const char *value)
{
    hf_buf_printf(arg, "%s=%s\n", name, value);
}

/* Everything that CONFIG GET tells, as one text. */
static void tell(const struct hf_config *c, struct hf_buf *out)
{
    hf_config_get(c, hf_slice_str("*"), put_setting, out);
}

static int load(struct hf_config *c, int argc, char **argv)
{
    enum hf_config_want want;
    int rc = hf_config_load(c, argc, argv, &want, why, sizeof(why));

    if (rc == 0 && want != HF_CONFIG_RUN) {
        hf_config_free(c);
        rc = HF_E_INVALID;
    }
    return rc;
}

/* The settings that were given, given again as they are printed, are the same. */
static void check_again(const struct hf_config *c)
{
    static char given[ARGS_MAX][TEXT_MAX];
    char *argv[ARGS_MAX + 1], value[TEXT_MAX];
    struct hf_config again;
    struct hf_buf before = {0}, after = {0};
    int argc = 1;

    argv[0] = given[0];
    for (size_t i = 0; i < hf_n_settings && argc < ARGS_MAX; i++) {
        const struct hf_setting *s = &hf_settings_table[i];

        if (hf_config_origin(c, s) == NULL)
            continue;
        hf_setting_print(c, s, value, sizeof(value));
        if (strlen(value) + strlen(s->name) + 4 > TEXT_MAX - 100)
            return;
        snprintf(given[argc], TEXT_MAX, "--%.60s=%.4000s", s->name, value);
        argv[argc] = given[argc];
        argc++;
    }
    HF_ASSERT(load(&again, argc, argv) == 0);
    tell(c, &before);
    tell(&again, &after);
    HF_ASSERT(hf_slice_eq(hf_buf_slice(&before), hf_buf_slice(&after)));
    hf_buf_free(&before);
    hf_buf_free(&after);
    hf_config_free(&again);
}

static void try_file(const uint8_t *data, size_t size)
{
    static int fd = -1;
    char path[64], *argv[2];
    struct hf_config c;

    if (fd < 0)
        fd = memfd_create("config", MFD_CLOEXEC);
    HF_ASSERT(fd >= 0);
    HF_ASSERT(ftruncate(fd, 0) == 0);
    HF_ASSERT(pwrite(fd, data, size, 0) == (ssize_t)size);
    snprintf(path, sizeof(path), "--config=/proc/self/fd/%d", fd);
    argv[0] = path;
    argv[1] = path;
    if (load(&c, 2, argv) != 0)
        return;
    check_again(&c);
    hf_config_free(&c);
}

static void try_command_line(char *text)
{
    char *argv[ARGS_MAX], *save = NULL;
    struct hf_config c;
    int argc = 1;

    argv[0] = text;
    for (char *word = strtok_r(text, "\n", &save); word != NULL && argc < ARGS_MAX;
         word = strtok_r(NULL, "\n", &save)) {
        if (strstr(word, "--config") == NULL)
            argv[argc++] = word;
    }
    if (load(&c, argc, argv) != 0)
        return;
    check_again(&c);
    hf_config_free(&c);
}

/* ---- files of the data directory ----------------------------------------------------------------- */

static void put_file(struct hf_fs *fs, const char *path, const uint8_t *data, size_t size)
{
    struct hf_file *f;

    HF_ASSERT(fs->open(fs, path, HF_FS_WRITE | HF_FS_CREATE, &f) == 0);
    HF_ASSERT(fs->write(fs, f, 0, data, size) == 0);
    fs->close(fs, f);
}

/* The steps of src/server/config/keep.c. */
static void set_local(struct hf_config *c, struct hf_fs *fs, struct hf_slice name, struct hf_slice value)
{
    struct hf_buf text = {0};

    HF_ASSERT(hf_config_settings_with(c, &name, &value, 1, &text, why, sizeof(why)));
    HF_ASSERT(hf_config_write_settings(fs, DIR, hf_buf_slice(&text)) == 0);
    hf_config_set_local(c, &name, &value, 1);
    hf_buf_free(&text);
}

/* What was read, and one more change, is read again. */
static void check_settings(struct hf_config *c, struct hf_fs *fs)
{
    char *argv[1] = {NULL};
    struct hf_config again;
    struct hf_buf before = {0}, after = {0};

    set_local(c, fs, hf_slice_str("loglevel"), hf_slice_str("warning"));
    tell(c, &before);
    HF_ASSERT(load(&again, 1, argv) == 0);
    hf_free(again.dir);
    again.dir = hf_strdup(DIR);
    HF_ASSERT(hf_config_load_settings(&again, fs, why, sizeof(why)) == 0);
    tell(&again, &after);
    HF_ASSERT(hf_slice_eq(hf_buf_slice(&before), hf_buf_slice(&after)));
    hf_buf_free(&before);
    hf_buf_free(&after);
    hf_config_free(&again);
}

static void change(struct hf_config *c, struct hf_fs *fs, char *line)
{
    char *space = strchr(line, ' ');
    struct hf_slice name, value;
    bool is_cluster;

    if (space == NULL)
        return;
    name = hf_slice(line, (size_t)(space - line));
    value = hf_slice_str(space + 1);
    if (!hf_config_check(c, &name, &value, 1, &is_cluster, why, sizeof(why)))
        return;
    /* The state holds what was checked when it was proposed. */
    if (is_cluster)
        HF_ASSERT(hf_config_set_cluster(c, name, value, why, sizeof(why)));
    else
        set_local(c, fs, name, value);
}

static void try_settings(struct hf_fs *fs, char kind, const uint8_t *data, size_t size)
{
    char *argv[1] = {NULL}, *text, *save = NULL;
    struct hf_config c;

    HF_ASSERT(load(&c, 1, argv) == 0);
    hf_free(c.dir);
    c.dir = hf_strdup(DIR);
    if (kind == 'x') {
        text = hf_calloc(1, size + 1);
        memcpy(text, data, size);
        for (char *line = strtok_r(text, "\n", &save); line != NULL; line = strtok_r(NULL, "\n", &save))
            change(&c, fs, line);
        hf_free(text);
        for (size_t i = 0; i < hf_n_settings; i++)
            if (hf_settings_table[i].scope == CLUSTER || hf_settings_table[i].scope == REPLICATED)
                HF_ASSERT(hf_config_set_cluster(&c, hf_slice_str(hf_settings_table[i].name), hf_slice(NULL, 0), why,
                                                sizeof(why)));
    } else if (kind == 'w') {
        put_file(fs, SETTINGS, data, size);
    } else {
        HF_ASSERT(hf_fs_write_small(fs, SETTINGS, data, size) == 0);
    }
    if (kind == 'x' || hf_config_load_settings(&c, fs, why, sizeof(why)) == 0)
        check_settings(&c, fs);
    hf_config_free(&c);
}

static void read_all(struct hf_fs *fs, const char *path, struct hf_buf *out)
{
    uint8_t *bytes;
    size_t n;

    HF_ASSERT(hf_fs_read_small(fs, path, 1 << 20, &bytes, &n) == 0);
    hf_buf_put(out, bytes, n);
    hf_free(bytes);
}

static void try_identity(struct hf_fs *fs, const uint8_t *data, size_t size)
{
    struct hf_buf first = {0}, second = {0};
    struct hf_identity id, again;

    HF_ASSERT(hf_fs_write_small(fs, DIR "/identity", data, size) == 0);
    memset(&id, 0, sizeof(id));
    if (hf_identity_load_unfinished(fs, DIR, &id, why, sizeof(why)) != 0)
        return;
    HF_ASSERT((hf_identity_load(fs, DIR, &again, why, sizeof(why)) == 0) == (id.unfinished == HF_UNFINISHED_NONE));
    HF_ASSERT(id.n_members <= HF_MEMBERS_MAX);
    HF_ASSERT(hf_identity_save(fs, DIR, &id) == 0);
    read_all(fs, DIR "/identity", &first);
    HF_ASSERT(hf_identity_load_unfinished(fs, DIR, &again, why, sizeof(why)) == 0);
    HF_ASSERT(hf_identity_save(fs, DIR, &again) == 0);
    read_all(fs, DIR "/identity", &second);
    HF_ASSERT(hf_slice_eq(hf_buf_slice(&first), hf_buf_slice(&second)));
    hf_buf_free(&first);
    hf_buf_free(&second);
}

static void try_marker(struct hf_fs *fs, const uint8_t *data, size_t size)
{
    struct hf_buf again = {0};
    struct hf_marker m = {0};

    HF_ASSERT(hf_fs_write_small(fs, DIR "/CURRENT", data, size) == 0);
    if (hf_marker_load(fs, DIR, &m, why, sizeof(why)) != 0)
        return;
    HF_ASSERT(hf_marker_save(fs, DIR, &m) == 0);
    read_all(fs, DIR "/CURRENT", &again);
    HF_ASSERT(hf_slice_eq(hf_buf_slice(&again), hf_slice(data, size)));
    hf_buf_free(&again);
    hf_marker_free(&m);
}

/* ---- members ------------------------------------------------------------------------------------- */

static void try_member_list(const char *text)
{
    struct hf_member members[HF_MEMBERS_MAX], again[HF_MEMBERS_MAX];
    struct hf_buf list = {0};
    uint8_t id[16];
    uint32_t n = 0, n_again = 0;

    if (hf_members_parse(text, members, &n, why, sizeof(why)) != 0)
        return;
    HF_ASSERT(n > 0);
    HF_ASSERT(n <= HF_MEMBERS_MAX);
    hf_cluster_id(NULL, members, n, id);
    hf_cluster_id(text, members, n, id);
    for (uint32_t i = 0; i < n; i++) {
        HF_ASSERT(members[i].id > (i > 0 ? members[i - 1].id : 0));
        hf_buf_printf(&list, "%s%llu=%s", i > 0 ? "," : "", (unsigned long long)members[i].id, members[i].address);
    }
    hf_buf_put_u8(&list, 0);
    HF_ASSERT(hf_members_parse((const char *)list.data, again, &n_again, why, sizeof(why)) == 0);
    HF_ASSERT(n_again == n);
    for (uint32_t i = 0; i < n; i++)
        HF_ASSERT(strcmp(members[i].address, again[i].address) == 0);
    hf_buf_free(&list);
}

static void try_member_text(const char *text)
{
    char again[HF_MEMBER_TEXT_BYTES];
    struct hf_member m;

    if (hf_member_parse(7, text, &m) != 0)
        return;
    hf_member_format(&m, again, sizeof(again));
    HF_ASSERT(strcmp(text, again) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hf_sim_disk *disk;
    struct hf_fs *fs;
    char *text;
    char kind;

    if (size == 0 || size > 16384)
        return 0;
    hf_log_silence(true);
    kind = (char)*data++;
    size--;
    disk = hf_sim_disk_new();
    fs = hf_sim_disk_ops(disk);
    HF_ASSERT(fs->mkdir(fs, DIR) == 0);
    text = hf_calloc(1, size + 1);
    memcpy(text, data, size);
    switch (kind) {
    case 'f':
        try_file(data, size);
        break;
    case 'a':
        try_command_line(text);
        break;
    case 's':
    case 'w':
    case 'x':
        try_settings(fs, kind, data, size);
        break;
    case 'i':
        try_identity(fs, data, size);
        break;
    case 'c':
        try_marker(fs, data, size);
        break;
    case 'm':
        try_member_list(text);
        break;
    case 't':
        try_member_text(text);
        break;
    }
    HF_ASSERT(hf_sim_disk_open_files(disk) == 0);
    hf_free(text);
    hf_sim_disk_free(disk);
    return 0;
}
