/* link.c: reads links. See link.h. */
#include "extension/link.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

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

bool hf_link_parse(struct hf_slice text, char name[HF_LINK_NAME_SIZE])
{
    text = trim_after(text, hf_has_prefix_str(text, BYTE_ORDER_MARK) ? strlen(BYTE_ORDER_MARK) : 0);
    if (!hf_has_prefix_str(text, HF_LINK_PREFIX))
        return false;
    text = trim_after(text, strlen(HF_LINK_PREFIX));
    if (!hf_link_is_name(text))
        return false;
    memcpy(name, text.ptr, text.len);
    name[text.len] = '\0';
    return true;
}

static bool is_locked_by_process(int fd)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};

    return fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK && lock.l_pid == getpid();
}

/* R731: closing any descriptor of a file releases the process's POSIX locks on it. The size excludes databases, and the
 * descriptor of a small lock file stays open. */
bool hf_link_read(const char *path, char name[HF_LINK_NAME_SIZE])
{
    char text[HF_LINK_BYTES_MAX];
    struct stat st;
    bool is_link;
    ssize_t n;
    int fd;

    if (stat(path, &st) != 0 || !S_ISREG(st.st_mode) || st.st_size < (off_t)sizeof HF_LINK_PREFIX ||
        st.st_size > HF_LINK_BYTES_MAX)
        return false;
    fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    if (fd < 0)
        return false;
    n = read(fd, text, sizeof text);
    is_link = n > 0 && hf_link_parse(hf_slice(text, (size_t)n), name);
    if (is_link || !is_locked_by_process(fd))
        close(fd);
    return is_link;
}

static bool name_marker(const char *path, char marker[PATH_MAX])
{
    const char *name = basename(path);

    return snprintf(marker, PATH_MAX, "%.*s.%s" HF_LINK_MARKER_SUFFIX, (int)(name - path), path, name) < PATH_MAX;
}

/* A user who cannot write the directory cannot delete the link either. */
void hf_link_add_marker(const char *path)
{
    char marker[PATH_MAX];
    int fd = name_marker(path, marker) ? open(marker, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644) : -1;

    if (fd >= 0)
        close(fd);
}

bool hf_link_has_marker(const char *path)
{
    char marker[PATH_MAX];
    struct stat st;

    return name_marker(path, marker) && stat(marker, &st) == 0;
}

void hf_link_visit(const char *directory, void (*visit)(void *data, const struct hf_link *link), void *data)
{
    DIR *entries = opendir(directory);
    const struct dirent *entry;

    if (entries == NULL)
        return;
    while ((entry = readdir(entries)) != NULL) {
        char name[HF_LINK_NAME_SIZE], *path, *target;

        if (entry->d_type == DT_DIR ||
            asprintf(&path, "%s/%s", strcmp(directory, "/") != 0 ? directory : "", entry->d_name) < 0)
            continue;
        target = hf_link_read(path, name) ? realpath(path, NULL) : NULL;
        if (target != NULL)
            visit(data, &(struct hf_link){path, target, name});
        free(target);
        free(path);
    }
    closedir(entries);
}
