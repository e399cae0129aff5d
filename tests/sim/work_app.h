/* work_app.h: the workloads of functions and timers. They use three applications, each of which has a database with a
 * program: the root's `default`, a named database, and the database of a tenant.
 *
 *     work_app.c       creates the applications, and sends their requests
 *     work_calls.c     a bank whose transfers, timers and deployments are calls
 *     work_timers.c    timers that are set, replaced and canceled while they fire
 *
 * The names of all their keys and timers begin with the application's prefix, which ends with HF_MODEL_APP. */
#ifndef HF_SIM_WORK_APP_H
#define HF_SIM_WORK_APP_H

#include "sim/sim.h"

enum { APP_DEFAULT, APP_NAMED, APP_TENANT, APPS };

struct sim_app {
    const char *name; /* of its database or tenant, and its hash tag */
    char prefix[24];
    uint64_t realm;
    bool exists, has_program;

    struct hf_buf calls;     /* of work_calls.c, by number */
    struct hf_buf sightings; /* the states that their replies have shown */
    uint64_t length;         /* of the longest journal among those */
    char copy[16];           /* the name of a database in the same slot */

    struct hf_buf changes; /* of work_timers.c, by number */
    uint64_t firings;
};

struct hf_sim_apps {
    struct sim_app all[APPS];
};

static inline unsigned app_below(struct sim *s, unsigned n)
{
    return (unsigned)hf_prng_below(&s->prng, n);
}

static inline bool has_text(struct hf_slice text, const char *part)
{
    return text.len != 0 && memmem(text.ptr, text.len, part, strlen(part)) != NULL;
}

/* Returns an application that has its program. Otherwise it returns NULL, and may have sent a request. */
struct sim_app *hf_sim_choose_app(struct sim *s, struct client *c);
/* Appends statements for hf_sim_app_sql that deploy a program and the schema for this release. */
void hf_sim_put_release(const struct sim_app *app, uint64_t release, struct hf_buf *out);
/* Like hf_sim_send_sql, in the application's database, or in `database` if that is not NULL. */
struct request *hf_sim_app_sql(struct sim *s, struct client *c, struct sim_app *app, const char *database,
                               const char *text, enum hf_read_level level, hf_sim_done_cb *done);
/* Sends a linearizable command in the application's slot. Its words are separated by '|'. */
struct request *hf_sim_app_send(struct sim *s, struct client *c, struct sim_app *app, const char *text,
                                hf_sim_done_cb *done);
/* Returns the application of such a request, whose args[2] is taken. */
struct sim_app *hf_sim_app_of(const struct request *r);
/* Appends a command that runs this statement in the application's database, as words for hf_sim_app_send. */
void hf_sim_put_exec(const struct sim_app *app, const char *statement, struct hf_buf *out);
unsigned hf_sim_count_words(const char *text);
/* Returns the text of the first error in the reply to a command, a transaction or statements, or an empty slice. */
struct hf_slice hf_sim_app_error(const struct request *r, struct hf_buf *scratch);
/* Complains unless a fault or a limit explains that error. */
void hf_sim_check_app_error(struct sim *s, const struct request *r);
/* After settling: appends the elements of the application's list with this name as i64. Returns false if they cannot be
 * trusted. */
bool hf_sim_read_app_list(struct sim *s, struct client *c, struct sim_app *app, const char *name, struct hf_buf *out);

/* The parts of the program. They use its table `app`, and its constants RELEASE, PREFIX, and TIMER, which is the prefix
 * for sql.timer. They contain no single quote, bar or semicolon. */
extern const char hf_sim_calls_schema[], hf_sim_calls_program[], hf_sim_timers_program[];
/* After settling: these check what the client's node returns. */
void hf_sim_check_calls(struct sim *s, struct client *c, struct sim_app *app);
void hf_sim_check_timers(struct sim *s, struct client *c, struct sim_app *app);

#endif
