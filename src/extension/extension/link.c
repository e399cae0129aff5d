/* link.c: reads links. See link.h. */
#include "extension/link.h"

#include "extension/bytes.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define BYTE_ORDER_MARK "\xef\xbb\xbf"
#define MARKER_MODE     0644

static bool is_alphanumeric(uint8_t c)
{
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
}

bool hf_link_is_name(struct hf_slice name)
{
    for (size_t i = 0; i < name.len; i++)
        if (!is_alphanumeric(name.ptr[i]) && (i == 0 || name.ptr[i] == '\0' || strchr("-_.", name.ptr[i]) == NULL))
            return false;
    return name.len > 0 && name.len < HF_LINK_NAME_SIZE;
}

static bool is_blank(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

/* Removes n bytes, and then the blanks at both ends. */
static struct hf_slice trim_after(struct hf_slice text, size_t n)
{
    while (n < text.len && is_blank(text.ptr[n]))
        n++;
    while (n < text.len && is_blank(text.ptr[text.len - 1]))
        text.len--;
    return hf_slice(text.ptr + n, text.len - n);
}

static bool parse(struct hf_slice text, const char *prefix, char name[HF_LINK_NAME_SIZE])
{
    text = trim_after(text, hf_has_prefix_str(text, BYTE_ORDER_MARK) ? strlen(BYTE_ORDER_MARK) : 0);
    if (!hf_has_prefix_str(text, prefix))
        return false;
    text = trim_after(text, strlen(prefix));
    if (!hf_link_is_name(text))
        return false;
    memcpy(name, text.ptr, text.len);
    name[text.len] = '\0';
    return true;
}

bool hf_link_parse(struct hf_slice text, char name[HF_LINK_NAME_SIZE])
{
    return parse(text, HF_LINK_PREFIX, name);
}

static bool is_locked_by_process(int fd)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};

    return fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK && lock.l_pid == getpid();
}

/* R731: closing any descriptor of a file releases the process's POSIX locks on it. The size excludes databases, and the
 * descriptor of a small lock file stays open. */
static bool read_name(const char *path, const char *prefix, char name[HF_LINK_NAME_SIZE])
{
    char text[HF_LINK_BYTES_MAX];
    struct stat st;
    bool has_name;
    ssize_t n;
    int fd;

    if (stat(path, &st) != 0 || !S_ISREG(st.st_mode) || st.st_size <= (off_t)strlen(prefix) ||
        st.st_size > HF_LINK_BYTES_MAX)
        return false;
    fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    if (fd < 0)
        return false;
    n = read(fd, text, sizeof text);
    has_name = n > 0 && parse(hf_slice(text, (size_t)n), prefix, name);
    if (has_name || !is_locked_by_process(fd))
        close(fd);
    return has_name;
}

bool hf_link_read(const char *path, char name[HF_LINK_NAME_SIZE])
{
    return read_name(path, HF_LINK_PREFIX, name);
}

static bool name_marker(const char *path, char marker[PATH_MAX])
{
    const char *name = basename(path);

    return snprintf(marker, PATH_MAX, "%.*s.%s" HF_LINK_MARKER_SUFFIX, (int)(name - path), path, name) < PATH_MAX;
}

static bool read_marker(const char *path, char name[HF_LINK_NAME_SIZE])
{
    char marker[PATH_MAX];

    return name_marker(path, marker) && read_name(marker, HF_LINK_MARKER_PREFIX, name);
}

static int create_marker(const char *marker)
{
    return open(marker, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, MARKER_MODE);
}

/* A user who cannot write the directory can neither delete the link nor create a journal beside it. */
void hf_link_add_marker(const char *path)
{
    char marker[PATH_MAX];
    int fd = name_marker(path, marker) ? create_marker(marker) : -1;

    if (fd >= 0)
        close(fd);
}

/* The former marker is deleted instead of overwritten, because it could be a symbolic link. */
bool hf_link_name_in_marker(const char *path, const char *name)
{
    char marker[PATH_MAX], former[HF_LINK_NAME_SIZE];
    bool ok;
    int fd;

    if (read_marker(path, former) && strcmp(former, name) == 0)
        return true;
    errno = ENAMETOOLONG;
    fd = name_marker(path, marker) && (unlink(marker) == 0 || errno == ENOENT) ? create_marker(marker) : -1;
    if (fd < 0)
        return false;
    ok = dprintf(fd, HF_LINK_MARKER_PREFIX "%s\n", name) > 0 && fchmod(fd, MARKER_MODE) == 0 && fsync(fd) == 0;
    return close(fd) == 0 && ok;
}

bool hf_link_has_marker(const char *path)
{
    char marker[PATH_MAX];
    struct stat st;

    return name_marker(path, marker) && stat(marker, &st) == 0;
}

/* The databases that the markers of a directory name. A visit keeps it, or many links would take quadratic time. */
struct survey {
    char directory[PATH_MAX]; /* with its last slash */
    struct bytes names;       /* each between slashes */
};

/* A symbolic link counts with the marker of its target, because `cp` follows it. */
static bool read_entry(const char *directory, const struct dirent *entry, char name[HF_LINK_NAME_SIZE])
{
    char path[PATH_MAX], target[PATH_MAX];

    if (snprintf(path, sizeof path, "%s%s", directory, entry->d_name) >= PATH_MAX)
        return false;
    if (fnmatch(".*" HF_LINK_MARKER_SUFFIX, entry->d_name, 0) == 0)
        return read_name(path, HF_LINK_MARKER_PREFIX, name);
    return (entry->d_type == DT_LNK || entry->d_type == DT_UNKNOWN) && realpath(path, target) != NULL &&
           read_marker(target, name);
}

static void survey_beside(struct survey *s, const char *path)
{
    size_t n = (size_t)(basename(path) - path);
    char name[HF_LINK_NAME_SIZE];
    const struct dirent *entry;
    DIR *entries;

    if (strlen(s->directory) == n && memcmp(s->directory, path, n) == 0)
        return;
    snprintf(s->directory, sizeof s->directory, "%.*s", (int)n, path);
    bytes_truncate(&s->names, 0);
    entries = opendir(s->directory);
    if (entries == NULL)
        return;
    while ((entry = readdir(entries)) != NULL)
        if (read_entry(s->directory, entry, name))
            bytes_printf(&s->names, "/%s/", name);
    closedir(entries);
}

static bool is_copy(struct survey *s, const char *path, const char *name)
{
    char text[HF_LINK_NAME_SIZE + 2];

    if (read_marker(path, text))
        return strcmp(text, name) != 0;
    if (hf_link_has_marker(path))
        return false;
    survey_beside(s, path);
    snprintf(text, sizeof text, "/%s/", name);
    return s->names.failed || (s->names.len != 0 && strstr((const char *)s->names.data, text) != NULL);
}

bool hf_link_is_copy(const char *path, const char *name)
{
    struct survey survey = {0};
    bool result = is_copy(&survey, path, name);

    bytes_free(&survey.names);
    return result;
}

void hf_link_visit(const char *directory, void (*visit)(void *data, const struct hf_link *link), void *data)
{
    DIR *entries = opendir(directory);
    struct survey survey = {0};
    const struct dirent *entry;

    if (entries == NULL)
        return;
    while ((entry = readdir(entries)) != NULL) {
        char name[HF_LINK_NAME_SIZE], *path, *target;

        if (entry->d_type == DT_DIR ||
            asprintf(&path, "%s/%s", strcmp(directory, "/") != 0 ? directory : "", entry->d_name) < 0)
            continue;
        target = hf_link_read(path, name) ? realpath(path, NULL) : NULL;
        if (target != NULL && !is_copy(&survey, target, name))
            visit(data, &(struct hf_link){path, target, name});
        free(target);
        free(path);
    }
    bytes_free(&survey.names);
    closedir(entries);
}
