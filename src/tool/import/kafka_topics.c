/* kafka_topics.c: creates the copies of the source's topics, keeps their partitions and settings current, and opens
 * them. A copy is closed, as in topic.c, until the end of the move. See kafka.h. */
#include "import/kafka.h"

#include "base/mem.h"
#include "base/util.h"
#include "topic/place.h"

#include <inttypes.h>

#define TOPICS_A_REQUEST     64u
#define TOPICS_A_TRANSACTION 65535u /* the limit of HF.TXN */
#define SOURCE_SETTING       "import.source"
#define OFFSETS_SETTING      "import.offsets"

/* ---- the state of the cluster ---------------------------------------------------------------------------- */

struct look {
    struct kafka_move *m;
    struct kafka_topic *topics;
};

static void take_ranges(struct kafka_topic *t, const redisReply *rows)
{
    t->n_copy_partitions = (uint32_t)hf_tool_count(rows);
    for (uint32_t i = 0; i < t->n_partitions; i++) {
        const redisReply *row = hf_tool_at(rows, i);

        t->partitions[i].copy.first = (int64_t)hf_tool_uint(row, "first");
        t->partitions[i].copy.end = (int64_t)hf_tool_uint(row, "end");
        t->partitions[i].copy_stable = (int64_t)hf_tool_uint(row, "stable");
    }
}

static void take_description(const struct kafka_move *m, struct kafka_topic *t, const redisReply *description)
{
    const redisReply *settings = description ? hf_tool_field(description, "settings") : NULL;

    t->presence = import_presence_of(description);
    snprintf(t->copy_id, sizeof t->copy_id, "%s", settings ? hf_tool_text(description, "id") : "");
    t->is_recorded = settings && strcmp(hf_tool_text(settings, SOURCE_SETTING), m->source_id) == 0;
    if (!settings || !hf_parse_int64(W(hf_tool_text(settings, OFFSETS_SETTING)), &t->opened_ends))
        t->opened_ends = -1;
}

static bool on_look(void *data, size_t i, redisReply *reply)
{
    struct look *l = data;
    struct kafka_topic *t = &l->topics[i / 2];

    if (hf_tool_is_error(reply, NULL) && !hf_tool_is_error(reply, "NOTOPIC")) {
        t->presence = IMPORT_UNKNOWN;
        (void)kafka_fail(l->m, t, "%s", reply->str);
    } else if (i % 2 == 0) {
        take_ranges(t, reply);
    } else {
        take_description(l->m, t, reply);
    }
    return false;
}

bool kafka_look_up(struct kafka_move *m)
{
    for (size_t first = 0; first < m->n_topics; first += TOPICS_A_REQUEST) {
        struct look look = {m, m->topics + first};

        for (size_t i = first; i < m->n_topics && i < first + TOPICS_A_REQUEST; i++) {
            hf_tool_add(&m->im.request, WORDS(W("HF.TOPIC"), W("OFFSETS"), W(m->topics[i].name)));
            hf_tool_add(&m->im.request, WORDS(W("HF.TOPIC"), W("DESCRIBE"), W(m->topics[i].name)));
        }
        if (!import_run(&m->im, on_look, &look))
            return false;
    }
    return true;
}

/* Frees the reply. */
static bool succeeds(struct kafka_move *m, struct kafka_topic *t, redisReply *reply)
{
    bool is_ok = reply && (!hf_tool_is_error(reply, NULL) || kafka_fail(m, t, "%s", reply->str));

    freeReplyObject(reply);
    return is_ok;
}

static bool delete_copy(struct kafka_move *m, struct kafka_topic *t)
{
    if (!succeeds(m, t, import_call(&m->im, WORDS(W("HF.TOPIC"), W("DELETE"), W(t->name)))))
        return false;
    t->presence = IMPORT_ABSENT;
    take_ranges(t, NULL);
    return true;
}

static bool was_opened(const struct kafka_topic *t)
{
    return t->presence == IMPORT_OPEN && t->is_recorded;
}

/* Only the first round deletes an open topic, and not in a move that has begun without a record. */
static bool has_conflicts(struct kafka_move *m, bool lacks_record)
{
    bool replaces = m->is_first && m->options->follow.replaces;
    size_t n = 0;

    if (replaces && !(lacks_record && m->options->follows))
        return false;
    for (struct kafka_topic *t = m->topics; t < m->topics + m->n_topics; t++)
        if (t->presence == IMPORT_OPEN && !t->is_skipped && !t->is_recorded)
            n += !kafka_fail(m, t, "the cluster already has a topic of this name, which accepts records");
    if (!m->is_first || n == 0)
        return false;
    return !hf_tool_fail_once(
        &m->im.exit, HF_TOOL_FAILED, "nothing was imported; --exclude-topic omits such topics%s",
        replaces ? ". --replace does not delete them, because a move is in progress that may have opened them"
                 : ", and --replace deletes them");
}

/* An open topic that records this source is never changed: after its cut-over it is in use, even if the move is
 * restarted with --replace (R441). */
bool kafka_claim_topics(struct kafka_move *m)
{
    size_t n_closed = 0, n_opened = 0, n_opened_earlier = 0;
    bool lacks_record = false;

    for (struct kafka_topic *t = m->topics; t < m->topics + m->n_topics; t++) {
        if (t->presence == IMPORT_CLOSED) {
            (void)kafka_note(m, "closed %s", t->name);
            lacks_record |= !t->is_recorded;
            n_closed++;
        } else if (t->presence == IMPORT_OPEN && kafka_is_noted(m, "closed %s", t->name)) {
            t->is_skipped = true;
            n_opened++;
        } else if (was_opened(t)) {
            kafka_warn(m, "topic %s: this move has already opened it, so it is left unchanged", t->name);
            t->is_skipped |= m->options->follows;
            n_opened_earlier++;
        }
    }
    if (m->is_first && n_opened_earlier != 0 && n_opened_earlier == m->n_topics)
        return hf_tool_fail_once(
            &m->im.exit, HF_TOOL_FAILED,
            "nothing was imported, because the move has ended; to repeat it, delete the topics in the cluster");
    m->has_ended = n_opened != 0 && n_closed == 0;
    return !m->has_ended && !has_conflicts(m, lacks_record);
}

/* An earlier cut-over may have been a rehearsal, so the source's ends are compared with the sum that it recorded
 * (R442). */
void kafka_skip_opened(struct kafka_move *m)
{
    for (struct kafka_topic *t = m->topics; t < m->topics + m->n_topics; t++) {
        uint64_t ends = 0;

        if (t->is_skipped || !was_opened(t))
            continue;
        t->is_skipped = true;
        for (uint32_t i = 0; i < t->n_partitions; i++)
            ends += (uint64_t)t->partitions[i].high;
        if (!m->is_incomplete && ends != (uint64_t)t->opened_ends)
            (void)kafka_fail(m, t, "%s; omit it with --exclude-topic, or delete it in the cluster to copy it again",
                             t->opened_ends < 0 ? "it was opened without a cut-over"
                                                : "the source has changed since its cut-over");
    }
}

bool kafka_is_still_closed(struct kafka_move *m, const struct kafka_topic *t)
{
    redisReply *reply = import_call(&m->im, WORDS(W("HF.TOPIC"), W("DESCRIBE"), W(t->name)));
    bool is_closed = import_presence_of(reply) == IMPORT_CLOSED;

    freeReplyObject(reply);
    m->is_incomplete |= !is_closed;
    return is_closed;
}

void kafka_settle_differences(struct kafka_move *m)
{
    for (struct kafka_topic *t = m->topics; t < m->topics + m->n_topics; t++) {
        if (!t->is_different || !kafka_is_still_closed(m, t))
            continue;
        if (!m->options->follow.replaces) {
            (void)kafka_fail(m, t,
                             "the source lacks records that were copied, probably because the topic was created "
                             "again%s; --replace deletes the copy and starts it over",
                             t->is_compacted ? " or has removed tombstones before they were copied" : "");
        } else if (delete_copy(m, t)) {
            hf_tool_error("topic %s: the source lacks records that were copied, so the copy starts over", t->name);
            m->is_incomplete = true;
        }
    }
}

/* ---- settings -------------------------------------------------------------------------------------------- */

static bool find_setting(const struct kafka_topic *t, struct hf_slice name, struct kafka_setting *out)
{
    for (struct hf_reader in = hf_reader(hf_buf_slice(&t->settings)); kafka_next_setting(&in, out);)
        if (hf_slice_eq(out->name, name))
            return true;
    return false;
}

static bool is_override(const redisReply *description, struct hf_slice name)
{
    const redisReply *names = hf_tool_field(description, "overrides");

    for (size_t i = 0; i < hf_tool_count(names); i++)
        if (hf_slice_eq(hf_tool_bytes(names->element[i]), name))
            return true;
    return false;
}

bool kafka_has_setting(const redisReply *description, const struct kafka_setting *s)
{
    const redisReply *settings = hf_tool_field(description, "settings");
    char *name = hf_asprintf("%.*s", KAFKA_TEXT(s->name));
    const redisReply *value = settings ? hf_tool_field(settings, name) : NULL;

    hf_free(name);
    return value && hf_slice_eq(hf_tool_bytes(value), s->value);
}

static bool must_set(struct kafka_move *m, const struct kafka_topic *t, const redisReply *description,
                     const struct kafka_setting *s)
{
    return !hf_slice_eq(s->name, W(IMPORT_LIMIT_SETTING)) &&
           !(kafka_has_setting(description, s) && (!s->is_given || is_override(description, s->name))) &&
           !kafka_is_noted(m, "refused %s %.*s=%.*s", t->name, KAFKA_TEXT(s->name), KAFKA_TEXT(s->value));
}

/* Sends one change with the settings to set, either the essential ones or all, and those to reset. Returns the error,
 * or NULL. */
static redisReply *alter(struct kafka_move *m, const struct kafka_topic *t, const redisReply *description,
                         bool only_essential)
{
    const redisReply *overrides = hf_tool_field(description, "overrides");
    struct hf_buf words = {0};
    struct kafka_setting s;
    redisReply *reply;
    uint32_t n = 0;

    for (struct hf_reader in = hf_reader(hf_buf_slice(&t->settings)); kafka_next_setting(&in, &s);) {
        if (must_set(m, t, description, &s) && (!only_essential || kafka_is_essential(s.name))) {
            hf_tool_put_word(&words, W("SET"));
            hf_tool_put_word(&words, s.name);
            hf_tool_put_word(&words, s.value);
            n += 3;
        }
    }
    for (size_t i = 0; i < hf_tool_count(overrides); i++) {
        struct hf_slice name = hf_tool_bytes(overrides->element[i]);

        if (!kafka_is_essential(name) && !find_setting(t, name, &s) && !hf_slice_is(name, SOURCE_SETTING)) {
            hf_tool_put_word(&words, W("RESET"));
            hf_tool_put_word(&words, name);
            n += 2;
        }
    }
    if (n == 0)
        return NULL;
    import_put_command(&m->im, 3 + n, "HF.TOPIC");
    hf_tool_put_word(&m->im.request.bytes, W("ALTER"));
    hf_tool_put_word(&m->im.request.bytes, W(t->name));
    hf_buf_move(&m->im.request.bytes, &words);
    hf_buf_free(&words);
    reply = import_reply(&m->im);
    if (hf_tool_is_error(reply, NULL))
        return reply;
    freeReplyObject(reply);
    return NULL;
}

static void copy_settings(struct kafka_move *m, struct kafka_topic *t, const redisReply *description)
{
    redisReply *error = alter(m, t, description, false);
    struct kafka_setting s;

    if (!error)
        return;
    freeReplyObject(error);
    if ((error = alter(m, t, description, true)) != NULL) {
        (void)succeeds(m, t, error);
        return;
    }
    for (struct hf_reader in = hf_reader(hf_buf_slice(&t->settings)); kafka_next_setting(&in, &s);) {
        if (kafka_is_essential(s.name) || !must_set(m, t, description, &s))
            continue;
        error = import_call(&m->im, WORDS(W("HF.TOPIC"), W("ALTER"), W(t->name), W("SET"), s.name, s.value));
        if (hf_tool_is_error(error, NULL) &&
            kafka_lose(m, "topic %s: the setting %.*s is not copied: %s", t->name, KAFKA_TEXT(s.name), error->str))
            (void)kafka_note(m, "refused %s %.*s=%.*s", t->name, KAFKA_TEXT(s.name), KAFKA_TEXT(s.value));
        freeReplyObject(error);
    }
}

/* ---- definitions ----------------------------------------------------------------------------------------- */

/* With several shards, the tag cannot be set afterwards. */
static redisReply *create_closed(struct kafka_move *m, const struct kafka_topic *t)
{
    struct kafka_setting tag = {0};
    bool has_tag = find_setting(t, W(HF_TOPIC_TAG_SETTING), &tag) && tag.is_given;
    const struct hf_slice words[] = {W("HF.TOPIC"),
                                     W("CREATE"),
                                     W(t->name),
                                     W("PARTITIONS"),
                                     NUMBER(t->n_partitions),
                                     W("SET"),
                                     W(IMPORT_LIMIT_SETTING),
                                     W(IMPORT_LIMIT_CLOSED),
                                     W("SET"),
                                     tag.name,
                                     tag.value};

    return import_call(&m->im, words, sizeof words / sizeof words[0] - (has_tag ? 0 : 3));
}

static bool create_or_grow(struct kafka_move *m, struct kafka_topic *t)
{
    redisReply *reply;

    if (t->presence == IMPORT_OPEN && !delete_copy(m, t))
        return false;
    if (t->presence == IMPORT_ABSENT) {
        reply = create_closed(m, t);
        if (!hf_tool_is_error(reply, NULL))
            (void)kafka_note(m, "closed %s", t->name);
        if (!hf_tool_is_error(reply, "TOPICEXISTS"))
            return succeeds(m, t, reply);
        freeReplyObject(reply);
        m->is_incomplete = true;
        return false;
    }
    t->is_different = t->n_copy_partitions > t->n_partitions || kafka_is_noted(m, "different %s", t->copy_id);
    if (t->is_different || t->n_copy_partitions >= t->n_partitions)
        return !t->is_different;
    return succeeds(
        m, t,
        import_call(&m->im, WORDS(W("HF.TOPIC"), W("ALTER"), W(t->name), W("PARTITIONS"), NUMBER(t->n_partitions))));
}

/* A single copy is a move of its own, which a later --replace may repeat. */
static void record_move(struct kafka_move *m, struct kafka_topic *t)
{
    if (!t->is_recorded && (m->options->follows || m->options->cuts_over))
        t->is_recorded = succeeds(m, t,
                                  import_call(&m->im, WORDS(W("HF.TOPIC"), W("ALTER"), W(t->name), W("SET"),
                                                            W(SOURCE_SETTING), W(m->source_id))));
}

static bool keep_description(void *data, size_t i, redisReply *reply)
{
    ((redisReply **)data)[i] = reply;
    return true;
}

bool kafka_define_topics(struct kafka_move *m)
{
    for (size_t next = 0; next < m->n_topics && kafka_continues(m);) {
        redisReply *descriptions[TOPICS_A_REQUEST] = {0};
        struct kafka_topic *topics[TOPICS_A_REQUEST];
        size_t n = 0;

        for (; next < m->n_topics && n < TOPICS_A_REQUEST; next++) {
            struct kafka_topic *t = &m->topics[next];

            t->is_skipped = t->is_skipped || !create_or_grow(m, t);
            if (!t->is_skipped)
                topics[n++] = t;
        }
        for (size_t i = 0; i < n; i++)
            hf_tool_add(&m->im.request, WORDS(W("HF.TOPIC"), W("DESCRIBE"), W(topics[i]->name)));
        if (n != 0)
            (void)import_run(&m->im, keep_description, descriptions);
        for (size_t i = 0; i < n; i++) {
            take_description(m, topics[i], descriptions[i]);
            if (topics[i]->presence == IMPORT_CLOSED) {
                record_move(m, topics[i]);
                copy_settings(m, topics[i], descriptions[i]);
            } else {
                topics[i]->is_skipped = m->is_incomplete = true;
            }
            freeReplyObject(descriptions[i]);
        }
    }
    return kafka_continues(m);
}

/* ---- the end of a move ----------------------------------------------------------------------------------- */

/* The commands of the HF.TXN that opens topics. */
struct openings {
    struct hf_buf words;
    uint32_t n_words, n;
};

static bool send_openings(struct kafka_move *m, struct openings *o)
{
    const redisReply *error;
    redisReply *reply;

    if (o->n == 0)
        return m->im.exit == HF_TOOL_OK;
    import_put_command(&m->im, 3 + o->n_words, "HF.TXN");
    hf_tool_put_word(&m->im.request.bytes, W("THEN"));
    hf_tool_put_word(&m->im.request.bytes, NUMBER(o->n));
    hf_buf_move(&m->im.request.bytes, &o->words);
    hf_buf_free(&o->words);
    error = reply = import_reply(&m->im);
    for (size_t i = 0; !hf_tool_is_error(error, NULL) && i < hf_tool_count(hf_tool_at(reply, 1)); i++)
        error = hf_tool_at(hf_tool_at(reply, 1), i);
    if (hf_tool_is_error(error, NULL))
        hf_tool_fail_once(&m->im.exit, HF_TOOL_FAILED, "cannot open the topics: %s", error->str);
    freeReplyObject(reply);
    m->im.counts[IMPORT_TOPICS] += o->n;
    o->n = o->n_words = 0;
    return m->im.exit == HF_TOOL_OK;
}

/* Without `limit`, the topic gets the default. `ends` is recorded unless it is NULL. */
static void add_opening(struct kafka_move *m, struct openings *o, const char *topic, const struct kafka_setting *limit,
                        const uint64_t *ends)
{
    uint32_t n = (limit ? 6u : 5u) + (ends ? 3u : 0u);

    hf_tool_put_word(&o->words, NUMBER(n));
    hf_tool_put_word(&o->words, W("HF.TOPIC"));
    hf_tool_put_word(&o->words, W("ALTER"));
    hf_tool_put_word(&o->words, W(topic));
    hf_tool_put_word(&o->words, W(limit ? "SET" : "RESET"));
    hf_tool_put_word(&o->words, W(IMPORT_LIMIT_SETTING));
    if (limit)
        hf_tool_put_word(&o->words, limit->value);
    if (ends) {
        hf_tool_put_word(&o->words, W("SET"));
        hf_tool_put_word(&o->words, W(OFFSETS_SETTING));
        hf_tool_put_word(&o->words, NUMBER(*ends));
    }
    o->n_words += 1 + n;
    if (++o->n == TOPICS_A_TRANSACTION)
        (void)send_openings(m, o);
}

/* Calls `visit` for the selected topics of the cluster that are closed and not in m->topics. */
static void visit_other_copies(struct kafka_move *m, void (*visit)(struct kafka_move *m, const char *name, void *data),
                               void *data)
{
    redisReply *names = import_call(&m->im, WORDS(W("HF.TOPIC"), W("LIST")));

    if (hf_tool_is_error(names, NULL))
        hf_tool_fail_once(&m->im.exit, HF_TOOL_FAILED, "%s", names->str);
    for (size_t i = 0; i < hf_tool_count(names) && m->im.exit == HF_TOOL_OK; i++) {
        const char *name = names->element[i]->str;
        redisReply *reply;

        if (!kafka_is_selected(m, W(name)) || kafka_find_topic(m, name))
            continue;
        reply = import_call(&m->im, WORDS(W("HF.TOPIC"), W("DESCRIBE"), W(name)));
        if (import_presence_of(reply) == IMPORT_CLOSED)
            visit(m, name, data);
        freeReplyObject(reply);
    }
    freeReplyObject(names);
}

static void warn_of_copy(struct kafka_move *m, const char *name, void *data)
{
    (void)data;
    kafka_warn(m, "topic %s: the source does not have it, so it stays closed; delete it, or open it with --abandon",
               name);
}

bool kafka_open_topics(struct kafka_move *m)
{
    struct openings o = {0};

    visit_other_copies(m, warn_of_copy, NULL);
    for (const struct kafka_topic *t = m->topics; t < m->topics + m->n_topics; t++) {
        struct kafka_setting limit;

        if (!t->is_skipped)
            add_opening(m, &o, t->name, find_setting(t, W(IMPORT_LIMIT_SETTING), &limit) ? &limit : NULL,
                        t->is_recorded ? &t->ends : NULL);
    }
    return send_openings(m, &o);
}

static void abandon_copy(struct kafka_move *m, const char *name, void *data)
{
    add_opening(m, data, name, NULL, NULL);
}

int kafka_abandon(struct kafka_move *m)
{
    const uint64_t *n = &m->im.counts[IMPORT_TOPICS];
    struct openings o = {0};

    visit_other_copies(m, abandon_copy, &o);
    if (!send_openings(m, &o))
        return m->im.exit;
    if (m->im.tool->style == HF_TOOL_JSON)
        printf("{\"topics\":%" PRIu64 "}\n", *n);
    else
        printf("%" PRIu64 " topic%s opened, with the default of " IMPORT_LIMIT_SETTING "\n", KAFKA_COUNT(*n));
    return HF_TOOL_OK;
}
