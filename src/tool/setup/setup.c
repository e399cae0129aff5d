/* setup.c: `holdfast setup`, which prepares a cluster for a list of machines. Parses the command line and updates that
 * list. See setup.h. */
#include "setup/setup.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "cipher/cipher.h"
#include "config/conceal.h"
#include "config/processes.h"
#include "data/backup_file.h"
#include "setup/choice.h"
#include "setup/issuer.h"
#include "tool/arguments.h"
#include "tool/options.h"
#include "tool/times.h"
#include "tool/tools.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define DIR_DEFAULT "holdfast-setup"
#define PORT        7379
#define PEER_PORT   17379
#define HTTP_PORT   8379
#define RESERVE     "1gb" /* disk-reserve-for-keys of a new cluster */
#define ARCHIVE_KEY HF_SERVICE_CERTIFICATES "/archive.key"
#define SEPARATORS  ", \t\r\n"

static void print_help(void)
{
    printf("usage: holdfast setup [NAME=]ADDRESS ... [--out DIR]\n"
           "       holdfast setup --add [--learners] [NAME=]ADDRESS ...\n"
           "       holdfast setup --replace MACHINE [ADDRESS] | --remove MACHINE,...\n"
           "       holdfast setup --drill MACHINE=ADDRESS ...\n"
           "       holdfast setup --processes N\n"
           "       holdfast setup --renew | --rotate-ca [--clients-ready] [--days N]\n"
           "       holdfast setup --restore BACKUP|ARCHIVE [[NAME=]ADDRESS ...]\n\n"
           "Writes settings, certificates and install scripts for a new cluster on these machines, usually three\n"
           "or five, and prints the commands to run next. ADDRESS is the IPv4 address, IPv6 address or host name\n"
           "at which the other machines and the clients reach a machine; if none is given, it prompts for them. It\n"
           "modifies machines only with --renew and --rotate-ca. The folder of a former machine is renamed to\n"
           "NAME~N. A new machine gets the settings of the one that it replaces, or else those that the folders\n"
           "in DIR agree on, including settings that were added by hand.\n\n"
           "      --out DIR               output directory (" DIR_DEFAULT ")\n"
           "      --add                   add the machines to the cluster in DIR\n"
           "      --learners              with --add: as a second site, which has all data but no votes. Each\n"
           "                              machine is a zone of its own name, unless --set zone=ZONE is given\n"
           "      --replace MACHINE       replace this machine (its name or address in DIR) with a new node of the\n"
           "                              same name, at ADDRESS or at the same address\n"
           "      --remove MACHINE,...    remove these machines from the cluster\n"
           "      --drill                 rehearse the loss of all other machines, on copies of these learner\n"
           "                              machines at new IP addresses. Production keeps running\n"
           "      --renew                 install new certificates on all machines through ssh, without a restart\n"
           "      --rotate-ca             likewise, and replace the certificate authority (CA). Repeat it after an\n"
           "                              interruption. If clients use TLS, it pauses until they trust the new CA\n"
           "      --clients-ready         end that pause without a prompt\n"
           "      --days N                validity of the renewed certificates (825)\n"
           "      --restore BACKUP        create a new cluster from a backup or an archive, on the given\n"
           "                              machines or those in DIR. It keeps the certificate authority, password\n"
           "                              and settings of DIR, if there are any. The first machine reads an\n"
           "                              archive: give a URL, or file:///PATH for a directory that is not here.\n"
           "                              The shards of a backup are divided among the machines\n"
           "      --at TIME, --index N[.K], --before N[.K], --history NAME, --base N, --min-token N, --offset-gap N,\n"
           "      --keep-offsets          as for `holdfast restore`\n"
           "      --key-file FILE         the key of an encrypted BACKUP. It is copied to the folder of each machine\n"
           "                              that restores data, whose install script deletes it there\n"
           "      --package FILE          a .deb package that the commands also install\n"
           "      --password TEXT         client password; by default one is generated and stored in DIR/password\n"
           "      --no-password           require no password: anyone who can reach the machines can access the\n"
           "                              data\n"
           "      --tls                   use TLS for clients (nodes always use it)\n"
           "      --port N                client port (%d)\n"
           "      --peer-port N           port for the other nodes (%d)\n"
           "      --http-port N           port for the web page, metrics and health checks (%d)\n"
           "      --cluster-port N        port for Redis Cluster clients, usually 7879 (none)\n"
           "      --kafka-port N          port for Kafka clients, usually 9092 (none)\n"
           "      --sql-port N            port for libSQL clients, usually 8080 (none)\n"
           "      --processes N           run N nodes on each machine, for shards; node i adds i to every port.\n"
           "                              Without machines, it changes the folders of the cluster in DIR\n"
           "      --archive URL           continuous backup to s3://BUCKET/PREFIX, or to the absolute path of a\n"
           "                              directory that the machines share\n"
           "      --archive-key-file FILE encrypt the archive and the tier with this key, which every machine gets\n"
           "      --tier URL              tiered storage for topics, in such a bucket or directory\n"
           "      --set NAME=VALUE        any other setting, such as archive-region=eu-central-1; may be repeated\n"
           "      --merge BASE OLD NEW    used by the install scripts: print the settings of the file NEW, with\n"
           "                              the changes that lead from BASE to OLD\n",
           PORT, PEER_PORT, HTTP_PORT);
}

/* What the user wrote beside what is in struct hf_setup. */
struct call {
    const char *dir, *password;
    const char *machine; /* of --replace and --remove */
    char **words;        /* the arguments that are no options */
    int n_words;
    const char *archive, *archive_key_file, *tier, *processes;
    char at[HF_TIME_SIZE], path[PATH_MAX]; /* struct hf_setup points to them */
    uint64_t days;
    bool is_open, is_merge, are_clients_ready, are_learners;
    bool is_new; /* DIR has no cluster yet */
};

/* ---- machines ------------------------------------------------------------------------------------------- */

static bool refuse(const char *word, size_t n, const char *why)
{
    return hf_tool_fail(false, "'%.*s': %s", (int)n, word, why);
}

/* Others cannot reach a machine there. */
static bool is_of_one_machine(const char *host)
{
    struct in_addr four;
    struct in6_addr six;

    if (inet_pton(AF_INET, host, &four) == 1)
        return ntohl(four.s_addr) >> 24 == 127 || four.s_addr == 0;
    if (inet_pton(AF_INET6, host, &six) == 1)
        return IN6_IS_ADDR_LOOPBACK(&six) || IN6_IS_ADDR_UNSPECIFIED(&six);
    return strcasecmp(host, "localhost") == 0;
}

/* Without the brackets that it may have. False: it is too long. */
static bool copy_host(char out[HF_SETUP_HOST_BYTES + 1], const char *host, size_t len)
{
    if (len > 2 && host[0] == '[' && host[len - 1] == ']') {
        host++;
        len -= 2;
    }
    snprintf(out, HF_SETUP_HOST_BYTES + 1, "%.*s", (int)len, host);
    return len <= HF_SETUP_HOST_BYTES;
}

/* By its name or its host. */
static struct hf_setup_machine *find_machine(struct hf_setup *s, const char *word)
{
    char host[HF_SETUP_HOST_BYTES + 1];

    for (uint32_t i = 0; i < s->n; i++)
        if (strcmp(s->machines[i].name, word) == 0)
            return &s->machines[i];
    for (uint32_t i = 0; i < s->n && copy_host(host, word, strlen(word)); i++)
        if (strcasecmp(s->machines[i].host, host) == 0)
            return &s->machines[i];
    return NULL;
}

/* Gives m its host, which no other machine may have. */
static bool set_host(const struct hf_setup *s, struct hf_setup_machine *m, const char *host, size_t len)
{
    if (!copy_host(m->host, host, len) || !hf_setup_is_host(m->host))
        return refuse(host, len, "a machine must be given by its address or host name; --port sets the port");
    if (is_of_one_machine(m->host))
        return refuse(host, len,
                      "other machines cannot connect to this address; `holdfast dev` runs a cluster on one machine");
    for (uint32_t i = 0; i < s->n; i++)
        if (&s->machines[i] != m && strcasecmp(s->machines[i].host, m->host) == 0)
            return refuse(host, len, "this machine is listed twice");
    return true;
}

/* [NAME=]HOST */
static bool add_machine(struct hf_setup *s, const char *word, size_t n)
{
    struct hf_setup_machine *m = &s->machines[s->n];
    const char *equals = memchr(word, '=', n), *host = equals ? equals + 1 : word;
    uint32_t number = s->n + 1;

    if (s->n >= HF_MEMBERS_MAX && ((s->processes == 0 && s->n_shards == 0) || s->task == HF_SETUP_FORM))
        return refuse(word, n,
                      "a cluster begins with at most 16 machines, and more can be added only with --processes");
    if (s->n == HF_SETUP_MACHINES_MAX)
        return refuse(word, n, "holdfast setup handles at most 128 machines");
    *m = (struct hf_setup_machine){.is_joining = s->task != HF_SETUP_FORM, .id = s->task == HF_SETUP_FORM ? number : 0};
    if (equals && !hf_member_name_is_good(hf_slice(word, (size_t)(equals - word))))
        return refuse(word, n, "the name of a node must consist of letters, digits, '.', '_' and '-'");
    if (equals) {
        snprintf(m->name, sizeof m->name, "%.*s", (int)(equals - word), word);
    } else {
        do /* after a removal, the number of its place may be in use */
            snprintf(m->name, sizeof m->name, "node%u", number++);
        while (m->is_joining && find_machine(s, m->name));
    }
    if (!set_host(s, m, host, n - (size_t)(host - word)))
        return false;
    for (uint32_t i = 0; i < s->n; i++)
        if (strcmp(s->machines[i].name, m->name) == 0)
            return refuse(word, n, "another machine has this name");
    s->n++;
    return true;
}

static bool add_machines(struct hf_setup *s, const char *list)
{
    for (const char *p = list + strspn(list, SEPARATORS); *p; p += strspn(p, SEPARATORS)) {
        size_t n = strcspn(p, SEPARATORS);

        if (!add_machine(s, p, n))
            return false;
        p += n;
    }
    return true;
}

static bool ask_for_machines(struct hf_setup *s)
{
    struct hf_buf line = {0};
    bool ok;

    if (!isatty(STDIN_FILENO)) {
        fprintf(stderr, "usage: holdfast setup ADDRESS ADDRESS ADDRESS [--out DIR] (see --help)\n");
        return false;
    }
    printf("Addresses of the machines, separated by spaces: ");
    fflush(stdout);
    ok = hf_tool_read_answer(&line) && add_machines(s, (const char *)line.data);
    hf_buf_free(&line);
    return ok;
}

/* ---- tasks ---------------------------------------------------------------------------------------------- */

static bool add_all(struct hf_setup *s, const struct call *c)
{
    uint32_t n_before = s->n;

    for (int i = 0; i < c->n_words; i++)
        if (!add_machines(s, c->words[i]))
            return false;
    return s->n > n_before || (ask_for_machines(s) && s->n > n_before);
}

/* The machine that --replace or --remove names, which becomes a former one. */
static struct hf_setup_machine *retire(struct hf_setup *s, const char *word)
{
    struct hf_setup_machine *m = find_machine(s, word);

    if (!m) {
        hf_tool_error("%s has no machine '%s'. Its machines are:", s->dir, word);
        for (uint32_t i = 0; i < s->n; i++)
            fprintf(stderr, "  %s at %s\n", s->machines[i].name, s->machines[i].host);
        return NULL;
    }
    if (s->n == 1)
        return hf_tool_fail(NULL, "%s is the only machine: --add another one first, or --restore a backup", word);
    s->former[s->n_former++] = *m;
    return m;
}

static bool replace_machine(struct hf_setup *s, const struct call *c)
{
    char name[HF_MEMBER_NAME_BYTES + 1];
    struct hf_setup_machine *m;

    if (c->n_words > 1 || (c->n_words == 1 && strchr(c->words[0], '=')))
        return hf_tool_fail(false, "--replace takes one machine and at most one new address; the name is kept");
    m = retire(s, c->machine);
    if (!m)
        return false;
    hf_setup_node_name(m, name);
    m->keeps_id = strcmp(name, m->name) != 0;
    m->is_joining = true;
    m->is_written = false;
    return c->n_words == 0 || set_host(s, m, c->words[0], strlen(c->words[0]));
}

static bool remove_machines(struct hf_setup *s, const struct call *c)
{
    char *list, *rest;
    bool ok = true;

    if (c->n_words > 0)
        return hf_tool_fail(false, "--remove takes one machine, or several that are separated by commas");
    rest = list = hf_strdup(c->machine);
    while (ok && rest) {
        struct hf_setup_machine *m = retire(s, strsep(&rest, ","));

        ok = m != NULL;
        if (ok)
            memmove(m, m + 1, (size_t)(&s->machines[--s->n] - m) * sizeof *m);
    }
    hf_free(list);
    return ok;
}

/* Every machine gets a new node, and the cluster new ids. */
static bool restore_machines(struct hf_setup *s, const struct call *c)
{
    if (s->has_learners && c->n_words == 0) /* otherwise both sites would vote */
        return hf_tool_fail(false, "%s has had two sites: give --restore the machines of one of them", s->dir);
    s->has_learners = false;
    memcpy(s->former, s->machines, sizeof s->former);
    s->n_former = s->n;
    if (c->n_words > 0 || s->n == 0) {
        s->n = 0;
        return add_all(s, c);
    }
    for (uint32_t i = 0; i < s->n; i++) {
        s->machines[i].is_joining = true;
        s->machines[i].is_written = s->machines[i].keeps_id = false;
        s->machines[i].id = 0;
    }
    return true;
}

static bool change_machines(struct hf_setup *s, const struct call *c)
{
    if (s->task == HF_SETUP_PROCESSES)
        return true;
    if (s->task == HF_SETUP_REPLACE)
        return replace_machine(s, c);
    if (s->task == HF_SETUP_REMOVE)
        return remove_machines(s, c);
    return s->task == HF_SETUP_RESTORE ? restore_machines(s, c) : add_all(s, c);
}

/* MACHINE=ADDRESS */
static bool add_copy(struct hf_setup *s, char *word, struct hf_setup_machine *copies, uint32_t n)
{
    char *host = strchr(word, '=');
    const struct hf_setup_machine *original;

    if (!host)
        return refuse(word, strlen(word), "--drill needs a machine and the address of its copy, as MACHINE=ADDRESS");
    *host++ = 0;
    original = find_machine(s, word);
    if (!original)
        return hf_tool_fail(false, "%s has no machine '%s'", s->dir, word);
    copies[n] = *original;
    if (find_machine(s, host))
        return refuse(host, strlen(host), "this machine belongs to production");
    if (!set_host(s, &copies[n], host, strlen(host)))
        return false;
    if (!hf_setup_is_address(copies[n].host)) /* with a name, the node would have to advertise it */
        return refuse(host, strlen(host), "a copy needs an IP address");
    for (uint32_t i = 0; i < n; i++)
        if (strcmp(copies[i].name, original->name) == 0 || strcmp(copies[i].host, copies[n].host) == 0)
            return hf_tool_fail(false, "%s or %s is listed twice", word, host);
    return true;
}

static int prepare_drill(struct hf_setup *s, const struct call *c)
{
    static struct hf_setup_machine copies[HF_SETUP_MACHINES_MAX];
    uint32_t n = (uint32_t)c->n_words;

    hf_tool_enter_drill();
    if (!s->has_learners)
        return hf_tool_fail(HF_TOOL_FAILED, "%s has no second site to copy: add one with --add --learners", s->dir);
    if (n == 0 || n >= s->n)
        return hf_tool_fail(HF_TOOL_USAGE, "give MACHINE=ADDRESS for each machine of the second site, and no others");
    for (uint32_t i = 0; i < n; i++)
        if (!add_copy(s, c->words[i], copies, i))
            return HF_TOOL_USAGE;
    return hf_setup_drill(s, copies, n);
}

/* ---- the password ------------------------------------------------------------------------------------------ */

static bool choose_password(struct hf_setup *s, const struct call *c)
{
    if (c->is_open)
        return true;
    if (c->password) {
        size_t n = hf_utf8_valid_len(hf_slice_str(c->password));
        bool ok = n != 0 && n <= HF_SETUP_PASSWORD_BYTES && c->password[n] == 0;

        for (const char *p = c->password; *p && ok; p++)
            ok = (uint8_t)*p >= ' ' && *p != 0x7f;
        if (!ok)
            return hf_tool_fail(false,
                                "--password takes up to %d bytes of UTF-8 on one line; use --no-password for none",
                                HF_SETUP_PASSWORD_BYTES);
        snprintf(s->password, sizeof s->password, "%s", c->password);
        return true;
    }
    return hf_setup_make_password(s->password);
}

/* ---- settings ---------------------------------------------------------------------------------------------- */

static void take_setting(void *data, const struct hf_config_line *line)
{
    struct hf_setup *s = data;

    hf_setup_put_line(line->is_replicated ? &s->cluster : &s->given, line);
}

static bool give(struct hf_setup *s, const char *option, const char *name, const char *value)
{
    char why[HF_WHY_BYTES];

    return hf_config_visit_value(name, value, take_setting, s, why, sizeof why) ||
           hf_tool_fail(false, "%s: %s", option, why);
}

static bool take_pair(const struct hf_option *option, char *pair)
{
    char *equals = strchr(pair, '=');

    if (!equals)
        return hf_tool_fail(false, "--set takes NAME=VALUE");
    *equals = 0;
    if (hf_config_secrecy(hf_slice_str(pair), hf_slice_str(equals + 1)) != HF_SECRET_NONE)
        hf_arguments_conceal(equals + 1);
    return give(option->data, "--set", pair, equals + 1);
}

static bool give_key(struct hf_setup *s, const char *path)
{
    struct hf_setup_setting *x;
    struct hf_keys *keys = NULL;
    char why[HF_WHY_BYTES];
    bool ok = give(s, "--archive-key-file", "archive-key-file", ARCHIVE_KEY);

    x = hf_setup_find(&s->given, "archive-key-file");
    ok = ok && hf_setup_attach(x, path, why, sizeof why) == 0 &&
         hf_keys_parse(hf_buf_slice(&x->file), path, &keys, why, sizeof why) == 0;
    hf_keys_free(keys);
    return ok || hf_tool_fail(false, "%s", why);
}

static bool is_store(const char *url)
{
    static const char *const starts[] = {"/", "file:///", "s3://", "http://", "https://"};
    bool ok = false;

    for (size_t i = 0; i < sizeof starts / sizeof starts[0]; i++)
        ok = ok || (strncmp(url, starts[i], strlen(starts[i])) == 0 && strlen(url) > strlen(starts[i]));
    for (const char *p = url; *p && ok; p++)
        ok = (uint8_t)*p >= ' ' && (p[1] || *p != ' ');
    return ok && strlen(url) <= HF_SETUP_DIR_BYTES;
}

static bool check_settings(struct hf_setup *s, const struct call *c)
{
    const struct hf_setup_setting *archive, *tier;
    bool is_whole = s->task == HF_SETUP_FORM || s->task == HF_SETUP_RESTORE;

    if (c->are_learners && s->task != HF_SETUP_ADD)
        return hf_tool_fail(false, "--learners needs --add");
    s->names_zones = c->are_learners && !hf_setup_find(&s->given, "zone");
    if ((c->are_learners && !give(s, "--learners", HF_SETUP_LEARNER, "yes")) ||
        (c->archive && !give(s, "--archive", "archive", c->archive)) ||
        (c->processes && !give(s, "--processes", "processes", c->processes)) ||
        (c->tier && !give(s, "--tier", "tier-url", c->tier)) ||
        (c->archive_key_file && !give_key(s, c->archive_key_file)))
        return false;
    archive = hf_setup_find(&s->cluster, "archive");
    tier = hf_setup_find(&s->given, "tier-url");
    if ((archive && *archive->value && !is_store(archive->value)) || (tier && *tier->value && !is_store(tier->value)))
        return hf_tool_fail(false, "an archive or a tier must be s3://BUCKET/PREFIX, or the absolute path of a "
                                   "directory on the machines");
    for (const struct hf_setup_setting *x = s->given.first; x; x = x->next)
        if (hf_setup_is_identity(x->name) || strcmp(x->name, "requirepass") == 0 || strcmp(x->name, "dir") == 0)
            return hf_tool_fail(false, "--set cannot change %s, which setup chooses (see --help)", x->name);
    for (const struct hf_setup_setting *x = s->cluster.first; x; x = x->next)
        if (!is_whole || x->is_secret)
            return hf_tool_fail(false, "%s is a setting of the running cluster: use holdfast cli CONFIG SET", x->name);
    if (s->task == HF_SETUP_REMOVE && s->given.first)
        return hf_tool_fail(false, "--remove writes no settings");
    if (s->task == HF_SETUP_PROCESSES && ((s->given.first && s->given.first->next) || s->package))
        return hf_tool_fail(false, "--processes without machines changes nothing else: edit the folders instead");
    return true;
}

/* Adds what the options imply, once DIR is loaded. */
static bool complete_settings(struct hf_setup *s, const struct call *c)
{
    const struct hf_setup_setting *archive = hf_setup_find(&s->cluster, "archive");

    if (archive) {
        snprintf(s->archive, sizeof s->archive, "%s", archive->value);
    } else if (s->moment.archive && !*s->archive) { /* the restored cluster probably writes there */
        snprintf(s->archive, sizeof s->archive, "%s", s->moment.archive);
        char *slash = strrchr(s->archive, '/');

        if (slash && hf_archive_is_history(hf_slice_str(slash + 1)))
            *slash = 0;
    }
    if (c->is_new && !hf_setup_find(&s->given, "disk-reserve-for-keys") &&
        !give(s, "setup", "disk-reserve-for-keys", RESERVE))
        return false;
    /* The restored cluster continues the archive, and cannot do so without its key. */
    return !(c->is_new && s->moment.archive && s->key_file) || hf_setup_find(&s->given, "archive-key-file") ||
           give_key(s, s->key_file);
}

/* ---- the backup -------------------------------------------------------------------------------------------- */

/* The first machine opens the archive. This one may have neither its credentials nor its file system. */
static int check_archive(struct hf_setup *s, struct call *c)
{
    int64_t at_ms;

    s->moment.archive = !strstr(s->backup, "://") && realpath(s->backup, c->path) ? c->path : s->backup;
    if (!is_store(s->moment.archive))
        return hf_tool_fail(HF_TOOL_USAGE, "an archive must be s3://BUCKET/PREFIX or a directory");
    if (hf_moment_check(&s->moment) != HF_TOOL_OK || (s->moment.at && !hf_time_option("--at", s->moment.at, 0, &at_ms)))
        return HF_TOOL_USAGE;
    if (s->moment.at) /* the script runs later, and perhaps in another time zone */
        s->moment.at = hf_time_format(at_ms, c->at);
    return hf_setup_check_choice(s, c->is_new);
}

static int check_backup_set(struct hf_setup *s)
{
    struct hf_backup_info info;
    struct hf_backup_set set;
    char why[HF_WHY_BYTES];
    bool ok = hf_backup_set_open(s->backup, &set);

    for (s->n_shards = 0; ok && s->n_shards < set.n_shards; s->n_shards++) {
        char *path = hf_asprintf(HF_SET_FILE, s->backup, s->n_shards);

        ok = hf_backup_look(path, &info, why, sizeof why) == 0 || hf_tool_fail(false, "%s", why);
        hf_free(path);
    }
    return ok && hf_restore_make_id(s->restore_id) ? HF_TOOL_OK : HF_TOOL_FAILED;
}

/* Unless it is set, `processes` provides a node for each voter, and one more on each machine for moves. */
static bool make_room_for_shards(struct hf_setup *s)
{
    uint32_t restored = (s->n_shards + s->n - 1) / s->n;
    uint32_t wanted = ((s->n < HF_SETUP_VOTERS ? s->n : HF_SETUP_VOTERS) * s->n_shards + s->n - 1) / s->n + 1;
    char digits[16];

    if (restored > HF_PROCESSES_MAX)
        return hf_tool_fail(false, "a machine runs at most %d nodes, so the %u shards need more machines",
                            HF_PROCESSES_MAX, s->n_shards);
    if (s->processes != 0)
        return s->processes >= restored ||
               hf_tool_fail(false, "the %u shards need --processes %u or more", s->n_shards, restored);
    s->processes = wanted < HF_PROCESSES_MAX ? wanted : HF_PROCESSES_MAX;
    snprintf(digits, sizeof digits, "%u", s->processes);
    return give(s, "setup", "processes", digits);
}

static int check_backup(struct hf_setup *s, struct call *c)
{
    struct hf_backup_info backup = {0};
    bool has_moment = hf_moment_is_given(&s->moment) || s->moment.history;
    char why[HF_WHY_BYTES];
    struct stat st;

    if (s->key_file && (!s->backup || (stat(s->key_file, &st) == 0 && !S_ISREG(st.st_mode))))
        return hf_tool_fail(HF_TOOL_USAGE, "--key-file needs --restore, and a regular file that can be copied");
    if (!s->backup && (has_moment || s->fence.token_min || s->fence.gap || s->fence.keeps_offsets))
        return hf_tool_fail(HF_TOOL_USAGE, "the options of `holdfast restore` need --restore");
    if (!s->backup)
        return HF_TOOL_OK;
    if (!hf_fence_check_options(&s->fence))
        return HF_TOOL_USAGE;
    if (!hf_backup_use_key_file(s->key_file))
        return HF_TOOL_FAILED;
    bool is_here = stat(s->backup, &st) == 0, is_set = hf_backup_set_is_one(s->backup);
    bool is_directory = is_here && !is_set && S_ISDIR(st.st_mode);

    if (hf_source_is_archive(s->backup) || (*s->archive && strcmp(s->backup, s->archive) == 0) ||
        (is_directory && access(s->backup, R_OK) != 0))
        return check_archive(s, c);
    if (is_directory || (!is_here && *s->backup == '/'))
        return hf_tool_fail(HF_TOOL_FAILED, "%s %s. For an archive that only the machines have, write file:///PATH",
                            s->backup, is_here ? "contains no archive" : "does not exist");
    if (has_moment)
        return hf_tool_fail(HF_TOOL_USAGE, "--at, --index, --before, --base and --history need an archive");
    if (is_set)
        return check_backup_set(s);
    if (hf_backup_look(s->backup, &backup, why, sizeof why) != 0)
        return hf_tool_fail(HF_TOOL_FAILED, "%s", why);
    return HF_TOOL_OK;
}

/* ---- the command line ------------------------------------------------------------------------------------------ */

static bool take_task(const struct hf_option *option, char *value)
{
    struct hf_setup *s = option->data;
    enum hf_setup_task task = strcmp(option->name, "--add") == 0         ? HF_SETUP_ADD
                              : strcmp(option->name, "--replace") == 0   ? HF_SETUP_REPLACE
                              : strcmp(option->name, "--renew") == 0     ? HF_SETUP_RENEW
                              : strcmp(option->name, "--rotate-ca") == 0 ? HF_SETUP_ROTATE
                              : strcmp(option->name, "--drill") == 0     ? HF_SETUP_DRILL
                              : strcmp(option->name, "--remove") == 0    ? HF_SETUP_REMOVE
                                                                         : HF_SETUP_RESTORE;

    (void)value;
    if (s->task != HF_SETUP_FORM && (s->task != HF_SETUP_ADD || task != HF_SETUP_ADD))
        return hf_tool_fail(false,
                            "give only one of --add, --replace, --remove, --restore, --drill, --renew and --rotate-ca");
    s->task = task;
    return true;
}

static bool is_renewal(const struct hf_setup *s)
{
    return s->task == HF_SETUP_RENEW || s->task == HF_SETUP_ROTATE;
}

/* What can be wrong before anything is asked or written. */
static int check(struct hf_setup *s, struct call *c)
{
    size_t n = strlen(c->dir);

    while (n > 1 && c->dir[n - 1] == '/')
        n--;
    if (n == 0 || n > HF_SETUP_DIR_BYTES)
        return hf_tool_fail(HF_TOOL_USAGE, "--out needs a directory");
    snprintf(s->dir, sizeof s->dir, "%.*s", (int)n, c->dir);
    if (s->task == HF_SETUP_FORM && c->processes && c->n_words == 0 && hf_setup_is_there(s))
        s->task = HF_SETUP_PROCESSES;
    c->is_new = s->task == HF_SETUP_FORM || (s->task == HF_SETUP_RESTORE && !hf_setup_is_there(s));
    if (!c->is_new && (c->is_open || c->password || s->has_tls || s->port || s->peer_port || s->http_port ||
                       s->kafka_port || s->sql_port || s->cluster_port))
        return hf_tool_fail(HF_TOOL_USAGE, "the ports, password and TLS of the cluster in %s cannot be changed",
                            s->dir);
    if (c->is_open && c->password)
        return hf_tool_fail(HF_TOOL_USAGE, "--password and --no-password are mutually exclusive");
    if (s->package && access(s->package, R_OK) != 0)
        return hf_tool_fail(HF_TOOL_FAILED, "cannot read the package %s", s->package);
    if (!check_settings(s, c))
        return HF_TOOL_USAGE;
    if (is_renewal(s) && (c->n_words > 0 || s->given.first || s->package))
        return hf_tool_fail(HF_TOOL_USAGE, "--renew and --rotate-ca apply to all machines, and change nothing else");
    if ((c->days != 0 && !is_renewal(s)) || (c->are_clients_ready && s->task != HF_SETUP_ROTATE))
        return hf_tool_fail(HF_TOOL_USAGE,
                            "--days needs --renew or --rotate-ca, and --clients-ready needs --rotate-ca");
    if (c->is_new && hf_setup_is_there(s))
        return hf_tool_fail(HF_TOOL_FAILED,
                            "%s already contains a cluster: use --add to add machines, or --out to choose another "
                            "directory",
                            s->dir);
    return HF_TOOL_OK;
}

static int run(struct hf_setup *s, struct call *c)
{
    int code = check(s, c);

    if (code != HF_TOOL_OK)
        return code;
    if (!c->is_new && (!hf_setup_load(s) || (s->task != HF_SETUP_REMOVE && !hf_setup_read_known(s))))
        return HF_TOOL_FAILED;
    code = check_backup(s, c);
    if (code != HF_TOOL_OK)
        return code;
    if (is_renewal(s))
        return hf_setup_renew(s, c->days != 0 ? (uint32_t)c->days : HF_CERTIFICATE_DAYS_DEFAULT, c->are_clients_ready);
    if (s->task == HF_SETUP_DRILL)
        return prepare_drill(s, c);
    if (!complete_settings(s, c))
        return HF_TOOL_FAILED;
    s->port = s->port ? s->port : PORT;
    s->peer_port = s->peer_port ? s->peer_port : PEER_PORT;
    s->http_port = s->http_port ? s->http_port : HTTP_PORT;
    s->has_learners |= c->are_learners;
    hf_setup_find_processes(s);
    if (!change_machines(s, c) || (s->n_shards != 0 && !make_room_for_shards(s)) || !hf_setup_check_processes(s))
        return HF_TOOL_USAGE;
    hf_setup_find_former_machines(s);
    if ((c->is_new && !choose_password(s, c)) || !hf_setup_choose_scraper(s, c->is_new) ||
        !(s->task == HF_SETUP_PROCESSES ? hf_setup_write_processes(s) : hf_setup_write(s)))
        return HF_TOOL_FAILED;
    hf_setup_write_prometheus(s);
    hf_setup_print_next(s, c->is_new);
    if (s->warnings.len > 0)
        fprintf(stderr, "\n%.*s", (int)s->warnings.len, (const char *)s->warnings.data);
    if (s->n % 2 == 0 && !s->has_learners && (s->processes == 0 || s->task == HF_SETUP_FORM))
        fprintf(stderr, "\nholdfast: %u machines tolerate no more failures than %u: an odd number is better\n", s->n,
                s->n - 1);
    return HF_TOOL_OK;
}

int hf_tool_setup(struct hf_tool *tool, int argc, char **argv)
{
    static struct hf_setup setup;
    static struct call call;
    const struct hf_option options[] = {
        {"--add", .take = take_task, .data = &setup},
        {"--learners", .flag = &call.are_learners},
        {"--replace", .text = &call.machine, .take = take_task, .data = &setup},
        {"--remove", .text = &call.machine, .take = take_task, .data = &setup},
        {"--restore", .text = &setup.backup, .take = take_task, .data = &setup},
        {"--drill", .take = take_task, .data = &setup},
        {"--renew", .take = take_task, .data = &setup},
        {"--rotate-ca", .take = take_task, .data = &setup},
        {"--clients-ready", .flag = &call.are_clients_ready},
        {"--days", .number = &call.days, .low = 1, .high = HF_CERTIFICATE_DAYS_MAX},
        {"--key-file", .text = &setup.key_file},
        {"--out", .text = &call.dir},
        {"--package", .text = &setup.package},
        {"--password", .text = &call.password, .is_secret = true},
        {"--no-password", .flag = &call.is_open},
        {"--tls", .flag = &setup.has_tls},
        {"--port", .number = &setup.port, .low = 1, .high = UINT16_MAX},
        {"--peer-port", .number = &setup.peer_port, .low = 1, .high = UINT16_MAX},
        {"--http-port", .number = &setup.http_port, .low = 1, .high = UINT16_MAX},
        {"--kafka-port", .number = &setup.kafka_port, .low = 1, .high = UINT16_MAX},
        {"--sql-port", .number = &setup.sql_port, .low = 1, .high = UINT16_MAX},
        {"--cluster-port", .number = &setup.cluster_port, .low = 1, .high = UINT16_MAX},
        {"--processes", .needs = "a number", .text = &call.processes},
        {"--archive", .text = &call.archive},
        {"--archive-key-file", .text = &call.archive_key_file},
        {"--tier", .text = &call.tier},
        {"--set", .needs = "NAME=VALUE", .take = take_pair, .data = &setup},
        {"--at", .needs = "a time", .text = &setup.moment.at},
        {"--index", .needs = "an index or a position", .text = &setup.moment.index},
        {"--before", .needs = "an index or a position", .text = &setup.moment.before},
        {"--history", .text = &setup.moment.history},
        {"--base", .number = &setup.moment.base, .low = 1, .high = INT64_MAX},
        HF_FENCE_OPTIONS(&setup.fence),
        {"--merge", .flag = &call.is_merge},
        {0},
    };
    int code;

    (void)tool;
    setup = (struct hf_setup){0};
    call = (struct call){.dir = DIR_DEFAULT, .words = argv + 1};
    for (int i = 1; (i = hf_options_read(NULL, options, argc, argv, i)) != argc; i++) {
        if (i < 0)
            return HF_TOOL_USAGE;
        if (argv[i][0] == '-')
            return hf_options_unknown(argc, argv, i, print_help);
        call.words[call.n_words++] = argv[i];
    }
    if (call.is_merge)
        code = call.n_words == 3 ? hf_setup_merge(call.words[0], call.words[1], call.words[2])
                                 : hf_tool_fail(HF_TOOL_USAGE, "--merge takes three files");
    else
        code = run(&setup, &call);
    for (uint32_t i = 0; i < setup.n_known; i++)
        hf_setup_free_settings(&setup.known[i].edits);
    hf_setup_free_settings(&setup.given);
    hf_setup_free_settings(&setup.cluster);
    hf_buf_free(&setup.warnings);
    explicit_bzero(setup.password, sizeof setup.password);
    explicit_bzero(&setup.scraper, sizeof setup.scraper);
    return code;
}
