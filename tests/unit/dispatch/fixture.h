/* fixture.h: the dispatcher with a real proposer and real proxies, and test doubles of consensus, state and links. One
 * world exists at a time, between begin and finish. */
#ifndef HF_TESTS_DISPATCH_FIXTURE_H
#define HF_TESTS_DISPATCH_FIXTURE_H

#include "doubles.h"

#include "command/command.h"
#include "command/operation.h"
#include "command/status.h"
#include "dispatch/dispatch.h"
#include "propose/propose.h"
#include "proxy/proxy.h"

#include <check.h>

struct request {
    struct hf_dispatch_req req; /* must be first */
    int calls;
    uint64_t order;
    char reply[200];
    struct hf_slice words[6];
    char text[6][40];
};

struct arrived {
    struct hf_proxy_remote *remote;
    uint64_t sequence, term, index;
    char text[60];
    uint32_t n_shards;
    struct hf_wait_header wait; /* `known` is not valid */
    bool is_answered;
};

extern struct test_env te;
extern struct hf_stats *stats;
extern struct hf_consensus consensus;
extern struct hf_state state;
extern struct hf_proposer *proposer;
extern struct hf_proxy *proxy, *other;
extern struct hf_dispatcher *d;
extern struct hf_link to2, at2, from2, by2;
extern uint64_t next_order;
extern uint32_t n_released, n_ready;
struct request *new_request(const char *line);
struct request *submit(struct hf_lane *lane, const char *line);
struct request *submit_at(struct hf_lane *lane, enum hf_read_level level, uint64_t bound_ms, const char *line);
void release(struct hf_dispatch_req *req);
void on_ready(void *data);
extern struct arrived arrived[4096];
extern uint32_t n_arrived, n_remote_ends;
void answer(uint32_t i);
void refuse(uint32_t i);
void carry(void);
extern struct hf_node_status *last_status;
extern uint32_t unready; /* in that status */
void role(enum hf_role r, uint64_t term, uint64_t leader);
extern const struct hf_operator_ops *begin_ops;
extern struct hf_rights *begin_rights;
extern bool begin_has_defaults;   /* entries have the server's default size and number */
extern uint64_t begin_pool_bytes; /* the limit of reply_pool; 0 = there is none */
extern struct hf_reply_pool *reply_pool;
void begin_with(uint64_t queue_bytes_max, uint32_t lane_queue_max);
void begin(void);
void finish(void);
void commit_all(void);
void settle(void);
void check_done(struct request *r, const char *reply);
void check_prefix(struct request *r, const char *prefix);

TCase *call_case(void);
TCase *large_case(void);
TCase *load_case(void);
TCase *operate_case(void);
TCase *placed_case(void);
TCase *read_case(void);
TCase *replies_case(void);
TCase *route_case(void);
TCase *slot_case(void);
TCase *topic_case(void);
TCase *turns_case(void);
TCase *wait_case(void);
/* is_rewriting: regenerate the scripts' expected output, in the test runner's own process (CK_FORK=no). */
TCase *script_case(bool is_rewriting);

#endif
