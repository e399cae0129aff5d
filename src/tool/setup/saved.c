/* saved.c: the record of the cluster in DIR/setup.conf. See setup.h. A machine is a line "formed NAME HOST [ID]"
 * or "joined NAME HOST [ID]". Without ID, a formed machine has the number of its place in the list. */
#include "base/text.h"
#include "base/util.h"
#include "setup/issuer.h"
#include "setup/setup.h"
#include "tool/tools.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#define FILE_BYTES_MAX (1u << 20)
#define RANDOM_BYTES   16            /* of a generated password */
#define KEEPS_ID       "named-by-id" /* a last word, which earlier releases ignore */
#define TWO_SITES      "#two-sites"  /* a line, which is a comment to them */
#define BLANKS         " \t"

bool hf_setup_is_there(const struct hf_setup *s)
{
    char path[HF_SETUP_PATH_BYTES];

    snprintf(path, sizeof path, "%s/" HF_SETUP_SAVED, s->dir);
    return hf_file_exists(path);
}

bool hf_setup_replace_file(const struct hf_setup *s, const char *name, mode_t mode, const struct hf_buf *text,
                           char *why, size_t why_size)
{
    char path[HF_SETUP_PATH_BYTES], part[HF_SETUP_PATH_BYTES];

    snprintf(path, sizeof path, "%s/%s", s->dir, name);
    snprintf(part, sizeof part, "%s/%s.new", s->dir, name);
    (void)unlink(part);
    if (!hf_write_new_file(part, mode, text, why, why_size))
        return false;
    if (rename(part, path) == 0)
        return true;
    snprintf(why, why_size, "cannot write %s: %s", path, hf_strerror(hf_err_from_errno(errno)));
    return false;
}

bool hf_setup_save(const struct hf_setup *s, char *why, size_t why_size)
{
    struct hf_buf text = {0};
    bool ok;

    hf_buf_printf(&text, "# The cluster's description, written by holdfast setup and read by its later runs.\n");
    hf_buf_printf(&text, "port %" PRIu64 "\npeer-port %" PRIu64 "\nhttp-port %" PRIu64 "\ntls %s\n", s->port,
                  s->peer_port, s->http_port, s->has_tls ? "yes" : "no");
    if (s->kafka_port != 0)
        hf_buf_printf(&text, "kafka-port %" PRIu64 "\n", s->kafka_port);
    if (s->sql_port != 0)
        hf_buf_printf(&text, "sql-port %" PRIu64 "\n", s->sql_port);
    if (s->cluster_port != 0)
        hf_buf_printf(&text, "cluster-port %" PRIu64 "\n", s->cluster_port);
    if (s->has_learners)
        hf_buf_printf(&text, TWO_SITES "\n");
    if (*s->archive)
        hf_buf_printf(&text, "archive %s\n", s->archive);
    for (uint32_t i = 0; i < s->n; i++) {
        const struct hf_setup_machine *m = &s->machines[i];

        hf_buf_printf(&text, "%s %s %s", m->is_joining ? "joined" : "formed", m->name, m->host);
        if (m->id != (m->is_joining ? 0 : i + 1))
            hf_buf_printf(&text, " %u", m->id);
        hf_buf_printf(&text, "%s\n", m->keeps_id ? " " KEEPS_ID : "");
    }
    ok = hf_setup_replace_file(s, HF_SETUP_SAVED, 0644, &text, why, why_size);
    hf_buf_free(&text);
    return ok;
}

static bool take_number(const char *text, int64_t max, uint64_t *out)
{
    int64_t n;

    if (!hf_parse_int64(hf_slice_str(text), &n) || n < 1 || n > max)
        return false;
    *out = (uint64_t)n;
    return true;
}

static bool take_machine(struct hf_setup *s, bool is_joining, const char *name, char *rest)
{
    const char *host = strtok_r(NULL, BLANKS, &rest), *number = strtok_r(NULL, BLANKS, &rest);
    const char *mark = strtok_r(NULL, BLANKS, &rest);
    struct hf_setup_machine *m = &s->machines[s->n];
    uint64_t id = is_joining ? 0 : s->n + 1;

    if (s->n == HF_SETUP_MACHINES_MAX || !host || !hf_setup_is_host(host) ||
        !hf_member_name_is_good(hf_slice_str(name)) || (number && !take_number(number, HF_SETUP_MACHINES_MAX, &id)))
        return false;
    *m = (struct hf_setup_machine){.is_joining = is_joining, .id = (uint32_t)id, .is_written = true};
    m->keeps_id = mark && strcmp(mark, KEEPS_ID) == 0;
    snprintf(m->name, sizeof m->name, "%s", name);
    snprintf(m->host, sizeof m->host, "%s", host);
    s->n++;
    return true;
}

static bool take_line(struct hf_setup *s, char *line)
{
    char *rest = line, *word = strtok_r(line, BLANKS, &rest), *value;

    s->has_learners |= strcmp(word, TWO_SITES) == 0;
    if (*word == '#')
        return true;
    if (strcmp(word, "archive") == 0) /* a path may contain spaces */
        return (size_t)snprintf(s->archive, sizeof s->archive, "%s", rest + strspn(rest, BLANKS)) < sizeof s->archive;
    value = strtok_r(NULL, BLANKS, &rest);
    if (!value)
        return false;
    if (strcmp(word, "port") == 0)
        return take_number(value, UINT16_MAX, &s->port);
    if (strcmp(word, "peer-port") == 0)
        return take_number(value, UINT16_MAX, &s->peer_port);
    if (strcmp(word, "http-port") == 0)
        return take_number(value, UINT16_MAX, &s->http_port);
    if (strcmp(word, "kafka-port") == 0)
        return take_number(value, UINT16_MAX, &s->kafka_port);
    if (strcmp(word, "sql-port") == 0)
        return take_number(value, UINT16_MAX, &s->sql_port);
    if (strcmp(word, "cluster-port") == 0)
        return take_number(value, UINT16_MAX, &s->cluster_port);
    if (strcmp(word, "tls") == 0) {
        s->has_tls = strcmp(value, "yes") == 0;
        return s->has_tls || strcmp(value, "no") == 0;
    }
    return (strcmp(word, "formed") == 0 || strcmp(word, "joined") == 0) && take_machine(s, *word == 'j', value, rest);
}

/* Only a missing file means that there is no password: any other failure would produce an open node. */
bool hf_setup_load_password(const struct hf_setup *s, const char *name, char out[HF_SETUP_PASSWORD_BYTES + 1])
{
    char path[HF_SETUP_PATH_BYTES], why[256] = "";
    struct hf_buf text = {0};
    size_t n;
    int rc;

    snprintf(path, sizeof path, "%s/%s", s->dir, name);
    rc = hf_text_read(path, FILE_BYTES_MAX, &text, why, sizeof why);
    if (rc == HF_E_NOENT) {
        hf_buf_free(&text);
        return true;
    }
    n = rc == 0 ? strcspn((const char *)text.data, "\n") : 0;
    if (n > 0 && n <= HF_SETUP_PASSWORD_BYTES && strspn((const char *)text.data, BLANKS) < n)
        snprintf(out, HF_SETUP_PASSWORD_BYTES + 1, "%.*s", (int)n, (const char *)text.data);
    else if (rc == 0)
        hf_tool_error("the first line of %s must be the password, of at most %d characters", path,
                      HF_SETUP_PASSWORD_BYTES);
    else
        hf_tool_error("cannot read %s: %s", path, why);
    hf_buf_free(&text);
    return *out != 0;
}

void hf_setup_trim_password(char *password)
{
    const char *line = hf_text_next_line(&(struct hf_text_cursor){.rest = password});

    if (line)
        memmove(password, line, strlen(line) + 1);
}

bool hf_setup_make_password(char out[HF_SETUP_PASSWORD_BYTES + 1])
{
    uint8_t bytes[RANDOM_BYTES];

    if (getrandom(bytes, sizeof bytes, 0) != (ssize_t)sizeof bytes)
        return hf_tool_fail(false, "cannot get random bytes from the kernel");
    hf_format_hex(out, bytes, sizeof bytes);
    return true;
}

bool hf_setup_load(struct hf_setup *s)
{
    char path[HF_SETUP_PATH_BYTES], why[256], *line;
    struct hf_text_cursor lines = {0};
    struct hf_buf text = {0};
    bool ok = true;

    snprintf(path, sizeof path, "%s/" HF_SETUP_SAVED, s->dir);
    if (hf_text_read(path, FILE_BYTES_MAX, &text, why, sizeof why) != 0) {
        hf_tool_error("%s was not created by holdfast setup: cannot read %s: %s", s->dir, path, why);
        hf_buf_free(&text);
        return false;
    }
    lines.rest = (char *)text.data;
    while (ok && (line = hf_text_next_line(&lines)) != NULL)
        ok = take_line(s, line);
    hf_buf_free(&text);
    if (!ok || s->n == 0 || s->port == 0 || s->peer_port == 0 || s->http_port == 0)
        return hf_tool_fail(false, "%s is damaged, at line %u", path, lines.number);
    return hf_setup_load_password(s, "password", s->password);
}
