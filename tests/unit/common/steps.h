/* steps.h: what the leaders do with the stores of stores.h: splits, sending the common log, and recoveries. */
#ifndef HF_TEST_COMMON_STEPS_H
#define HF_TEST_COMMON_STEPS_H

#include "map/map.h"
#include "stores.h"

#define SURVIVOR 2u

extern struct hf_map *map;

void change_state(uint32_t k, uint32_t child);
void put_map(void);
uint64_t position_of(uint32_t k);
/* Gets the batch after this position, and returns the name of its command, or NULL. */
const char *take_batch(uint32_t k, uint64_t position, struct hf_buf *batch);
const char *run_with(uint32_t k, const char *command, const struct hf_buf *argument);
const char *give_batch(uint32_t k, const struct hf_buf *batch);
/* Returns the name of the command of the last batch. */
const char *catch_up(uint32_t k);
uint64_t digest_of(uint32_t k);
void begin_split(uint32_t parent);
void split(uint32_t parent);
void clean_up(uint32_t k);

void setup(void);
void remove_database(const char *path);
void teardown(void);

/* Splits shard 0, of which the last store remains a member. */
void split_with_survivor(void);
/* As `holdfast recover` does. The incarnation begins with this byte. */
void mark(uint32_t k, uint8_t incarnation);
/* The survivor takes the place of store k. */
void swap_survivor(uint32_t k);
void take_image(uint32_t from, uint32_t to, struct hf_buf *image);
const char *send_image(uint32_t from, uint32_t to);
/* Submits the step of a recovered shard. That of shard 0 has the image of shard 1. */
const char *register_shard(uint32_t k, uint8_t incarnation, uint32_t generation);
void skip_indexes(uint64_t beyond);
void recover(uint32_t k);

#endif
