/* fuzz_backup.c: backup files. The first byte selects the mode:
 *
 *   r  the rest is a file, which is read to its end or to an error.
 *   w  a backup of the rest is written and must read back unchanged. Then a u16 offset and a u8 (both taken from the
 *      start of the input) modify one byte, and the modification must be detected. */
#include "fuzz.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/util.h"
#include "data/backup_file.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <fcntl.h>

static char dir[64], file[96], database[96], why[1024];

static void clean(void)
{
    (void)unlink(file);
    (void)unlink(database);
}

static void remove_dir(void)
{
    clean();
    (void)rmdir(dir);
}

static void make_dir(void)
{
    if (dir[0] != '\0')
        return;
    snprintf(dir, sizeof(dir), "%s",
             access("/dev/shm", W_OK) == 0 ? "/dev/shm/hf-backup-XXXXXX" : "/tmp/hf-backup-XXXXXX");
    HF_ASSERT(mkdtemp(dir) != NULL);
    snprintf(file, sizeof(file), "%s/backup", dir);
    snprintf(database, sizeof(database), "%s/database", dir);
    HF_ASSERT(atexit(remove_dir) == 0);
}

static void put_file(const uint8_t *data, size_t size)
{
    int fd = open(file, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);

    HF_ASSERT(fd >= 0);
    HF_ASSERT(write(fd, data, size) == (ssize_t)size);
    close(fd);
}

static struct hf_slice get_file(const char *path)
{
    struct stat st;
    uint8_t *bytes;
    int fd = open(path, O_RDONLY | O_CLOEXEC);

    HF_ASSERT(fd >= 0);
    HF_ASSERT(fstat(fd, &st) == 0);
    bytes = hf_malloc((size_t)st.st_size + 1);
    HF_ASSERT(read(fd, bytes, (size_t)st.st_size) == st.st_size);
    close(fd);
    return hf_slice(bytes, (size_t)st.st_size);
}

static int unpack(struct hf_backup_info *info)
{
    struct hf_backup_info looked;
    int rc = hf_backup_unpack(file, database, NULL, info, true, why, sizeof(why));

    HF_ASSERT((access(database, F_OK) == 0) == (rc == 0));
    HF_ASSERT(rc == 0 || strlen(why) > 0);
    if (rc == 0)
        HF_ASSERT(hf_backup_look(file, &looked, why, sizeof(why)) == 0);
    return rc;
}

static void write_backup(struct hf_slice content)
{
    struct hf_backup_info info = {.index = 9, .term = 2, .level = 1, .node_id = 3, .bytes = content.len};
    struct hf_backup_writer *w;
    uint64_t file_bytes;

    snprintf(info.digest, sizeof(info.digest), "00112233445566778899aabbccddeeff");
    snprintf(info.cluster_id, sizeof(info.cluster_id), "c");
    snprintf(info.created_at, sizeof(info.created_at), "2026-01-02T03:04:05Z");
    snprintf(info.version, sizeof(info.version), "1");
    HF_ASSERT(hf_backup_create(file, &info, 1, &w, why, sizeof(why)) == 0);
    HF_ASSERT(hf_backup_write(w, content.ptr, content.len, why, sizeof(why)) == 0);
    HF_ASSERT(hf_backup_finish(w, true, &file_bytes, why, sizeof(why)) == 0);
}

static void check_written(struct hf_slice content)
{
    struct hf_backup_info info;
    struct hf_slice out;

    write_backup(content);
    HF_ASSERT(unpack(&info) == 0);
    HF_ASSERT(info.index == 9);
    out = get_file(database);
    HF_ASSERT(hf_slice_eq(out, content));
    hf_free((void *)(uintptr_t)out.ptr);
    (void)unlink(database);
}

/* A change of one byte is noticed: of that at `place`, or of each, one after the other. */
static void check_changed(uint16_t place, uint8_t bits)
{
    struct hf_slice whole = get_file(file);
    uint8_t *bytes = (uint8_t *)(uintptr_t)whole.ptr;
    struct hf_backup_info info;
    bool is_each = place == 0xffff;
    size_t first = is_each ? 0 : place % whole.len, last = is_each ? whole.len - 1 : first;

    for (size_t i = first; i <= last; i++) {
        bytes[i] ^= bits;
        put_file(bytes, whole.len);
        HF_ASSERT(unpack(&info) != 0);
        bytes[i] ^= bits;
    }
    hf_free(bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hf_backup_info info;
    struct hf_reader in = hf_reader(hf_slice(data, size));
    uint8_t kind = hf_read_u8(&in), bits;
    uint16_t place;

    make_dir();
    clean();
    if (kind == 'r') {
        put_file(data + 1, size - 1);
        (void)!unpack(&info);
    } else if (kind == 'w') {
        place = hf_read_u16(&in);
        bits = hf_read_u8(&in);
        check_written(hf_read_bytes(&in, hf_reader_left(&in)));
        check_changed(place, bits != 0 ? bits : 0x20);
    }
    clean();
    return 0;
}
