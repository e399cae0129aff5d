/* steps.c: see steps.h. */
#include "steps.h"

#include "base/mem.h"
#include "command/stored_map.h"
#include "common/common.h"
#include "local/local.h"
#include "placement/step.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

struct hf_map *map;
static char dir[32];

void change_state(uint32_t k, uint32_t child)
{
    struct hf_store *s = shards[k].store;
    struct hf_apply_ctx cx = {.store = s};
    struct hf_common_capture capture;
    struct hf_map *copy = hf_map_copy(map);

    hf_common_begin_entry(&capture, s);
    hf_store_begin(s, hf_store_meta(s)->applied_index + 1, 1, 0);
    if (child != 0)
        hf_common_become_child(&cx, child);
    else
        ck_assert(hf_stored_map_put(&cx, copy));
    hf_common_end_entry(&capture, s, cx.are_settings_changed, NULL);
    hf_store_end(s, hf_slice_str("entry"));
    hf_free(copy);
}

void put_map(void)
{
    for (uint32_t i = 0; i < N_STORES; i++)
        if (shards[i].log == 0)
            change_state(i, 0);
    map->version++;
}

uint64_t position_of(uint32_t k)
{
    return hf_common_head(shards[k].store).position;
}

const char *take_batch(uint32_t k, uint64_t position, struct hf_buf *batch)
{
    struct hf_reader in;
    bool has_rights;

    (void)run(0, HF_COMMAND_COMMON_READ " %u %" PRIu64, k, position);
    in = hf_reader(hf_buf_slice(&result.replies.buf));
    if (hf_read_u8(&in) != HF_REPLY_ARRAY)
        return NULL;
    (void)hf_read_bytes(&in, 5);
    has_rights = hf_slice_is(hf_read_slice(&in), HF_COMMAND_COMMON_RIGHTS);
    (void)hf_read_u8(&in);
    batch->len = 0;
    hf_buf_put(batch, in.p + 4, hf_load_u32(in.p));
    return has_rights ? HF_COMMAND_COMMON_RIGHTS : HF_COMMAND_COMMON;
}

const char *run_with(uint32_t k, const char *command, const struct hf_buf *argument)
{
    struct hf_slice words[] = {hf_slice_str(command), hf_buf_slice(argument)};

    return text_of(run_args(k, &(struct hf_args){words, 2}));
}

const char *give_batch(uint32_t k, const struct hf_buf *batch)
{
    return run_with(k, HF_COMMAND_COMMON, batch);
}

const char *catch_up(uint32_t k)
{
    struct hf_buf batch = {0};
    const char *name = "";

    while (position_of(k) < position_of(0)) {
        uint64_t before = position_of(k);

        name = take_batch(k, before, &batch);
        ck_assert_ptr_nonnull(name);
        ck_assert_int_gt(number(give_batch(k, &batch)), before);
    }
    hf_buf_free(&batch);
    return name;
}

uint64_t digest_of(uint32_t k)
{
    uint64_t position;

    return hf_common_digest(shards[k].store, &position);
}

void begin_split(uint32_t parent)
{
    uint32_t child = map->n_shards;

    map->split.is_pending = true;
    map->split.parent = parent;
    map->shards[child].incarnation[15] = (uint8_t)(child - 1); /* they must differ */
    ck_assert(hf_slots_parse(hf_slice_str(child == 1 ? "8192-16383" : "12288-16383"), &map->split.slots));
    put_map();
    if (parent != 0)
        (void)catch_up(parent);
    for (uint32_t i = child; i < N_STORES; i++)
        shards[i].log = child;
    for (uint32_t i = child; i < N_STORES; i++)
        change_state(i, child);
    shards[child].now_ms = shards[parent].now_ms;
}

void split(uint32_t parent)
{
    begin_split(parent);
    map = hf_map_finish_split(map);
    put_map();
    (void)catch_up(map->n_shards - 1);
}

void clean_up(uint32_t k)
{
    struct hf_drop_search search = {0};
    struct hf_buf payload = {0};

    while (search.kind != HF_DROP_END) {
        payload.len = 0;
        hf_drop_search_some(&search, shards[k].store, &payload);
        if (payload.len != 0)
            apply(k, HF_OP_SHARD_DROP, hf_buf_slice(&payload));
    }
    hf_buf_free(&search.name);
    hf_buf_free(&payload);
}

void setup(void)
{
    hf_commands_init();
    strcpy(dir, "/tmp/hf-common-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    for (uint32_t i = 0; i < N_STORES; i++) {
        shards[i] = (struct shard){.now_ms = 1000000};
        snprintf(shards[i].path, sizeof shards[i].path, "%s/%u.db", dir, i);
        open_store(&shards[i]);
    }
    map = hf_map_new();
    (void)run(0, "_level %u", HF_LEVEL_SHARDS);
}

void remove_database(const char *path)
{
    for (const char *const *suffix = (const char *const[]){"", "-wal", "-shm", "-synced", NULL}; *suffix; suffix++) {
        char name[300];

        snprintf(name, sizeof name, "%s%s", path, *suffix);
        (void)unlink(name);
    }
}

void teardown(void)
{
    for (uint32_t i = 0; i < N_STORES; i++) {
        hf_store_abandon(shards[i].store);
        remove_database(shards[i].path);
    }
    ck_assert_int_eq(rmdir(dir), 0);
    hf_free(map);
    hf_apply_result_free(&result);
}

void split_with_survivor(void)
{
    map->split.is_pending = true;
    ck_assert(hf_slots_parse(hf_slice_str("8192-16383"), &map->split.slots));
    put_map();
    shards[1].log = 1;
    change_state(1, 1);
    map = hf_map_finish_split(map);
    put_map();
    (void)catch_up(1);
}

void mark(uint32_t k, uint8_t incarnation)
{
    struct hf_store *s = shards[k].store;
    const uint8_t bytes[16] = {incarnation};

    hf_store_begin(s, hf_store_meta(s)->applied_index + 1, 1, 0);
    ck_assert(hf_common_begin_recovery(s, bytes, 0));
    hf_store_end(s, hf_slice_str("mark"));
}

void swap_survivor(uint32_t k)
{
    struct shard lost = shards[k];

    shards[k] = shards[SURVIVOR];
    shards[SURVIVOR] = lost;
    shards[k].log = k;
    shards[SURVIVOR].log = SURVIVOR;
}

void take_image(uint32_t from, uint32_t to, struct hf_buf *image)
{
    struct hf_reader in;

    (void)run(from, HF_COMMAND_COMMON_IMAGE " %u", to);
    in = hf_reader(hf_buf_slice(&result.replies.buf));
    (void)hf_read_bytes(&in, 6);
    ck_assert(hf_slice_is(hf_read_slice(&in), HF_COMMAND_COMMON_REPLACE));
    (void)hf_read_u8(&in);
    image->len = 0;
    hf_buf_put(image, in.p + 4, hf_load_u32(in.p));
}

const char *send_image(uint32_t from, uint32_t to)
{
    struct hf_buf image = {0};
    const char *reply;

    take_image(from, to, &image);
    reply = run_with(to, HF_COMMAND_COMMON_REPLACE, &image);
    hf_buf_free(&image);
    return reply;
}

const char *register_shard(uint32_t k, uint8_t incarnation, uint32_t generation)
{
    struct hf_map_step step = {.shard = k, .number = generation, .entry = map->shards[k]};
    struct hf_buf image = {0}, payload = {0};
    const char *reply;

    step.entry.incarnation[0] = incarnation;
    if (k == 0)
        take_image(1, 0, &image);
    step.text = hf_buf_slice(&image);
    hf_map_step_put(&payload, &step);
    reply = run_with(0, "_shard-recover", &payload);
    hf_buf_free(&image);
    hf_buf_free(&payload);
    return reply;
}

void skip_indexes(uint64_t beyond)
{
    while (hf_store_meta(shards[0].store)->applied_index <= beyond)
        pass_time(0, 0);
}

void recover(uint32_t k)
{
    uint64_t lost = hf_store_meta(shards[k].store)->applied_index;

    swap_survivor(k);
    shards[k].now_ms = shards[SURVIVOR].now_ms;
    if (k == 0)
        skip_indexes(lost);
    mark(k, 9);
    ck_assert_str_eq(run(k, "_restored 1"), "OK");
    ck_assert_str_eq(register_shard(k, 9, 1), "1");
}
