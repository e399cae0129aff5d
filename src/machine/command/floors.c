/* floors.c: see floors.h. */
#include "command/floors.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define SETTING      hf_slice_str("floors") /* the fields of struct floors, separated by spaces */
#define TEXT_BYTES   88
#define POSITION_MIN 4096u /* few entries of a history without floors have more commands */
#define INDEX_MARGIN UINT64_C(1000000000)
#define TOKEN_MARGIN INT64_C(1000000000000)

struct floors {
    uint64_t first_position, next_token, cause, n_histories; /* all 0 in a cluster that knows of no other history */
};

static struct floors load(struct hf_store *s)
{
    struct floors f = {0};
    struct hf_slice value;
    char text[TEXT_BYTES] = "", *at = text;

    if (!hf_store_setting_get(s, SETTING, &value) || value.len >= sizeof text)
        return f;
    memcpy(text, value.ptr, value.len);
    f.first_position = strtoull(at, &at, 10) % HF_FLOORS_COMMANDS_MAX;
    f.next_token = strtoull(at, &at, 10);
    f.cause = strtoull(at, &at, 10);
    f.n_histories = strtoull(at, &at, 10);
    return f;
}

static void save(struct hf_store *s, struct floors f)
{
    char text[TEXT_BYTES];

    snprintf(text, sizeof text, "%" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64, f.first_position, f.next_token, f.cause,
             f.n_histories);
    hf_store_setting_put(s, SETTING, hf_slice_str(text));
}

int64_t hf_floor_after(int64_t own, struct hf_floor_time time, int64_t margin)
{
    int64_t then_us = time.now_us - time.age_us;

    if (own < then_us && time.age_us >= 0)
        return time.now_us;
    return (own > then_us ? own : then_us) + margin + (time.age_us > 0 ? time.age_us : 0);
}

static void count_setting(void *data, struct hf_slice name, struct hf_slice value)
{
    (void)value;
    *(uint32_t *)data += !hf_slice_eq(name, SETTING);
}

bool hf_floors_raise(struct hf_apply_ctx *cx, uint64_t cause, uint64_t index, struct hf_floor_time time)
{
    struct floors f = load(cx->store);
    uint64_t revision = ((index > cx->revision >> 16 ? index : cx->revision >> 16) + INDEX_MARGIN) << 16;
    uint32_t n_others = 0;

    if (cause != 0 && cause == f.cause)
        return false;
    f.first_position = POSITION_MIN + (uint64_t)time.now_us / 1000 % (HF_FLOORS_COMMANDS_MAX - POSITION_MIN);
    f.next_token =
        (uint64_t)hf_floor_after((int64_t)(f.next_token > revision ? f.next_token : revision), time, TOKEN_MARGIN);
    f.cause = cause != 0 ? cause : f.cause;
    f.n_histories++;
    hf_store_setting_visit(cx->store, count_setting, &n_others);
    if (n_others < HF_SETTINGS_MAX)
        save(cx->store, f);
    return true;
}

uint32_t hf_floors_first_position(struct hf_store *s)
{
    return (uint32_t)load(s).first_position;
}

uint32_t hf_floors_histories(struct hf_store *s)
{
    return (uint32_t)load(s).n_histories;
}

uint64_t hf_floors_token(struct hf_apply_ctx *cx)
{
    uint64_t token = load(cx->store).next_token;

    return token != 0 ? token : cx->revision;
}

/* Not in hf_floors_token, because a setting cannot change while its command may still be undone. */
void hf_floors_count_token(struct hf_store *s)
{
    struct floors f = load(s);

    if (f.next_token++ != 0)
        save(s, f);
}
