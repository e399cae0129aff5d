/* sim.h: a run of the simulator, shared by its parts: sim.c (options), run.c (one seed from start to verdict), nodes.c
 * (nodes, their disks, what is watched on them), clients.c (clients, and the register workload), work_*.c (the other
 * workloads), audit.c (what is checked of every answer), logs.c (and of every log), faults.c, members.c (operators and
 * nodes that join). */
#ifndef HF_SIM_SIM_H
#define HF_SIM_SIM_H

#include "entry/entry.h"
#include "integrity/integrity.h"
#include "local/local.h"
#include "replica/replica.h"
#include "sim/hash.h"
#include "sim/history.h"
#include "sim/model.h"
#include "sim/vfs.h"
#include "sim/world.h"

#define NODES_MAX          7
#define CLIENTS            5
#define KEYS               1000
#define FAULT_MS           16000u
#define HEAL_MS            6000u  /* of serving after everything healed */
#define SERVE_MS           20000u /* at the latest a command succeeded by then */
#define CONVERGE_MS        90000u /* nodes that join try dead addresses for a while */
#define DIGESTS_MAX        4096
#define CLIENT_PATIENCE_MS 12000u
#define PIPELINE_MAX       4
#define WORDS_MAX          72
#define TEXT_MAX           512 /* of a command */
#define TOUCHED_MAX        2
#define IDS_MAX            64
#define VERSIONS_MAX       8192
#define COUNTERS_MAX       256

/* What a seed may do: each picks some. Names in faults.c. */
enum {
    FAULT_CRASH = 1 << 0,
    FAULT_PAUSE = 1 << 1,
    FAULT_CUT = 1 << 2,
    FAULT_STOP = 1 << 3,
    FAULT_CLOCK = 1 << 4,
    FAULT_HANDOVER = 1 << 5,
    FAULT_HANG = 1 << 6,      /* disks that do not finish a write for seconds */
    FAULT_AIM = 1 << 7,       /* at nodes that send, receive or install a copy of the state */
    FAULT_LONG = 1 << 8,      /* nodes are away for longer */
    FAULT_MEMBERS = 1 << 9,   /* operators and nodes that join */
    FAULT_WIPE = 1 << 10,     /* disks are lost */
    FAULT_SHORT = 1 << 11,    /* short journals: who is away needs a copy of the state */
    FAULT_KILL = 1 << 12,     /* processes end, their machines go on */
    FAULT_EIO = 1 << 13,      /* operations of disks fail */
    FAULT_FULL = 1 << 14,     /* disks are full for a while */
    FAULT_ROT = 1 << 15,      /* files are damaged while their node is down (with MEMBERS: who repairs it joins anew) */
    FAULT_DAMAGE = 1 << 16,   /* any file of any node is damaged, and no operator helps */
    FAULT_SHAPES = 1 << 17,   /* partitions of all shapes */
    FAULT_MESSAGES = 1 << 18, /* messages of raft are lost, late, doubled or overtaken */
    FAULT_CORRUPT = 1 << 19,  /* bits flip on the way */
    FAULT_SLOW = 1 << 20,     /* disks work, and take long for each sync */
    FAULT_LOST = 1 << 21,     /* writes to the database are lost: its pages are intact, but old */
    FAULT_APPLY = 1 << 22,    /* a node stores a wrong value once */
    FAULT_UPKEEP = 1 << 23,   /* scrubs and compactions are requested */
};
#define FAULTS_HEALED (FAULT_DAMAGE | FAULT_LOST | FAULT_APPLY) /* nodes repair themselves in these seeds only */
#define FAULTS_DISK   (FAULT_KILL | FAULT_EIO | FAULT_FULL | FAULT_SLOW)
#define FAULTS_NET    (FAULT_SHAPES | FAULT_MESSAGES | FAULT_CORRUPT)

/* How often what happened, of faults_disk.c and faults_net.c. Names in run.c. */
enum hf_sim_tally {
    TALLY_KILL,
    TALLY_EIO,         /* were to fail */
    TALLY_EIO_STOPPED, /* a node said so and stopped */
    TALLY_EIO_LEADER,  /* it led, and clients waited */
    TALLY_EIO_START,   /* a node did not start */
    TALLY_FULL,
    TALLY_FULL_LEADER, /* it led, and clients waited */
    TALLY_FULL_STOPPED,
    TALLY_ROT,
    TALLY_ROT_FOUND, /* the node refused to start, or stopped */
    TALLY_SLOW,
    TALLY_SHAPE,
    TALLY_FLAP,         /* flapping, swizzled */
    TALLY_SHAPE_LEADER, /* the leader was cut off from a majority */
    TALLY_LOST,
    TALLY_DOUBLED,
    TALLY_LATE,
    TALLY_CORRUPT,
    TALLY_CORRUPT_NOTICED, /* the reader closed the stream */
    TALLY_LOST_WRITE,      /* of the database */
    TALLY_WRONG_APPLY,
    TALLY_WRONG_ANSWER, /* after one */
    TALLY_HEALED,       /* a state was replaced without an operator */
    TALLY_REJOINED,     /* likewise a journal */
    TALLY_UNDECIDED,    /* an operator had to choose the right state */
    TALLY_SCRUB,
    TALLY_COMPACTION,
    TALLIES
};

/* Whose turn it is to draw. */
enum hf_sim_drawer {
    DRAW_NODES, /* nodes that come back */
    DRAW_FAULTS,
    DRAW_AIM,
    DRAW_MEMBERS,
    DRAW_RETURN, /* of nodes that were members */
    DRAW_CLIENT, /* and its number */
    DRAW_REPLY = DRAW_CLIENT + CLIENTS + 1,
    DRAW_PROBE = DRAW_REPLY + CLIENTS + 1,
    DRAW_DISK, /* faults of disks */
    DRAW_NET,  /* faults of the network beyond blocked links */
    DRAW_DAMAGE,
    DRAW_UPKEEP,
    DRAW_END, /* nodes that could not go on, and their number */
};

struct sim;
struct request;

/* A fault that happened. */
struct hf_sim_event {
    uint64_t turn;
    unsigned kind; /* FAULT_... */
    char text[80];
};

/* A run that is asked for. All but the seed may be 0. */
struct hf_sim_spec {
    uint64_t seed;
    uint64_t salt; /* another sequence of delays, the same choices otherwise */
    bool is_traced, is_hashed;
    uint64_t until_ms;  /* ends there, without a verdict, and says how the nodes stand */
    uint64_t faults_ms; /* everything heals after so long, instead of FAULT_MS */
    unsigned without;   /* FAULT_... of what the seed picks that are left out */
    unsigned with;      /* and those that are added */
    unsigned works;     /* bits of enum work, instead of what the seed picks */
    bool has_only;      /* the faults of these turns alone may happen; sorted */
    const uint64_t *only;
    size_t n_only;
    void (*on_event)(void *data, const struct hf_sim_event *e); /* may be NULL */
    void *data;
};

struct hf_sim_outcome {
    bool is_ok;
    uint64_t hash, end_ms;
    unsigned faults, works; /* what it picked, or was told to */
    char kind[96];          /* of the first complaint: its text without what varies */
    char complaint[1024];
    uint64_t tally[TALLIES];
};

/* The members as a node knew them. */
struct view {
    unsigned n;
    struct {
        uint64_t id;
        bool is_voter;
    } members[16];
};

enum standing {
    STANDING_NONE = 0, /* a number that nobody uses yet */
    STANDING_MEMBER,   /* or on its way to become one */
    STANDING_REMOVED,  /* heard that it was removed; stopped */
    STANDING_WIPED,    /* its disk is lost */
};

/* What has been done to a node's data in this life. */
enum harm {
    HARM_NONE = 0,
    HARM_DAMAGE, /* checksums find it before it is used */
    HARM_LOST,   /* a lost write in the state: fingerprints do */
    HARM_APPLY,  /* a wrong apply, or a copy from such a node: it may answer wrongly until it is outvoted */
};

struct node {
    struct sim *sim;
    unsigned number;
    struct hf_sim_node *fake;
    struct hf_replica *node;
    struct hf_stats *stats;
    struct hf_sim_vfs *vfs;
    struct hf_sim_disk *disk;      /* while down */
    unsigned starts, counts_since; /* in which of its lives it knew the time */
    struct hf_feed_listener listener;
    uint64_t fed_index;     /* that it has told of last */
    uint64_t clock_from;    /* and from the leader of which term */
    uint64_t restart_at_ms; /* 0 = up */
    uint64_t resume_at_ms;  /* 0 = not paused */
    bool has_failed;        /* it said that it cannot go on; nothing happens on it any more */
    bool is_ending;         /* is being taken down: what it says does not matter */
    bool wants_restart;     /* to repair itself */
    struct hf_lane *probe_lane;
    bool is_probing, is_transferring;
    /* membership */
    enum standing standing;
    unsigned life;    /* rises when the directory becomes another node's */
    unsigned may_ask; /* bit i: node i is among the addresses that it joins by */
    bool is_joiner;   /* starts with --join */
    bool is_ghost;    /* its disk was lost and it runs as what it was: it must stay out, or get a new id */
    bool is_told_removed;
    bool was_voter;          /* in this life; or needs not become one */
    bool was_demoted;        /* by an operator, possibly */
    uint64_t id;             /* 0 = none yet */
    uint64_t old_id;         /* of the life before */
    uint64_t aimed_until_ms; /* it received a copy just now */
    char name[24];           /* --name */
    char replaces[24];       /* --replaces */
    uint64_t ghost_until_ms, generation, n_installs;
    struct view view; /* when it was last looked at */
    /* faults_disk.c's */
    struct {
        uint64_t full_until_ms, seen; /* 0 = not full; failed operations */
        bool is_crammed;              /* so full that it may stop */
        uint64_t slow_until_ms, sync_ms;
        bool needs_repair, has_failed; /* the latter: an operation, in this life */
        char damaged[64];              /* a path; "" = none, in this life */
    } disk_trouble;
    /* integrity.c's */
    struct {
        enum harm harm;
        bool may_rejoin;               /* more than its state was damaged */
        bool is_harmed_again;          /* since the node reported its fault */
        bool is_replaced;              /* its state is a copy that is not confirmed yet */
        bool is_wrong;                 /* it has stored a wrong value, or has a copy from a node that has */
        bool will_misapply;            /* the next string that it stores */
        uint64_t wrong_from, wrong_to; /* indexes of wrong answers that no report has covered yet; 0 = none */
        uint64_t check;                /* the number of the scrub that ends the run; 0 = none is requested */
        struct hf_fault fault;         /* when it was last looked at */
    } integrity;
};

/* What clients do: each seed picks some. */
enum work {
    WORK_REGISTER,
    WORK_READS,
    WORK_ONCE,
    WORK_BANK,
    WORK_LIST,
    WORK_LOCK,
    WORK_HASH,
    WORK_STRING,
    WORK_QUEUE,
    WORK_SET,
    WORK_ZSET,
    WORK_WAIT,
    WORK_STREAM,
    WORK_SCRIPT,
    WORKS
};

/* What is known of an element of a queue whose consumers wait. */
enum element { ELEMENT_PUSHED = 1, ELEMENT_TAKEN = 2, ELEMENT_LEFT = 4 };

/* The same of an entry of a stream; ACKNOWLEDGED: somebody tried to. */
enum entry_state { ENTRY_ADDED = 1, ENTRY_GIVEN = 2, ENTRY_ACKNOWLEDGED = 4, ENTRY_THERE = 8 };
#define STREAM_RECENT 8u
struct stream_entry {
    uint64_t value;
    char id[48]; /* "" = none yet */
};

/* What became of a command. */
enum answer {
    ANSWER_GIVEN,   /* it has its reply, which may be an error that its apply gave */
    ANSWER_NONE,    /* it did not happen */
    ANSWER_UNKNOWN, /* it may have happened, or may happen later */
};

/* A client's session for HF.ONCE. */
#define ONCE_OPS 6
struct once_op {
    uint64_t seq; /* 0 = free */
    bool is_busy, is_answered;
    int64_t reply;
    char command[64];
};
struct client_once {
    uint64_t session, next_seq; /* 0 = none */
    bool is_opening;
    bool is_in_hash; /* it counts in a field */
    struct once_op ops[ONCE_OPS];
    unsigned counter; /* in sim.counters */
};

struct client_bank {
    unsigned of[2]; /* accounts whose versions are known, if n_known is 2 */
    unsigned n_known;
    uint64_t versions[2];
    int64_t values[2];
};

#define LOCKS 3
struct client_lock {
    uint64_t token[LOCKS], old_token[LOCKS], lease; /* 0 = none */
};

struct client {
    struct sim *sim;
    unsigned number, at; /* node it is connected to */
    const char *user;    /* whose rights it has; NULL = `default` */
    struct hf_lane *lane;
    struct request *busy[PIPELINE_MAX];
    unsigned n_busy;
    /* The commands sent without waiting for one another, in their order. */
    struct {
        uint64_t index; /* of the answer, 0 = none yet or no answer */
        bool is_write, is_promising;
    } batch[PIPELINE_MAX];
    unsigned n_batch;
    uint64_t floor; /* what its session reads on this lane must reflect */
    uint64_t next_ms;
    bool is_disappointed;                 /* by an error: another node may do better */
    uint32_t pipelined_key, pipelined_op; /* 1 + the last operation of the pipeline on that key, 0 = none */
    struct {
        uint32_t key;
        uint64_t version, value;
    } seen; /* of a key with versions */
    struct client_once once;
    struct client_bank bank;
    struct client_lock lock;
};

struct request {
    struct hf_dispatch_req req; /* first: the lane frees the block */
    struct client *client;      /* NULL once the client gave up on it */
    struct node *probe;
    /* Of whoever sent it, once: GIVEN with the reply, else with nothing. */
    void (*done)(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply);
    uint64_t started_ms;
    struct {
        uint32_t key, op; /* in the key's history */
    } touched[TOUCHED_MAX];
    unsigned n_touched;
    bool wants_version;
    /* audit.c's */
    unsigned place;     /* in the client's batch */
    uint64_t delivered; /* the newest entry that any node had when it was sent */
    uint64_t floor;     /* the client's then */
    bool has_level;     /* the node knows that answers have an index */
    unsigned served_by; /* bit i: the state of node i may have computed the answer */
    uint64_t sum[2];    /* of a write */
    uint64_t args[3];   /* of whoever sent it */
    struct hf_slice words[WORDS_MAX];
    char bytes[];
};

/* faults_net.c's: a partition that changes with time. */
struct hf_sim_shape {
    uint64_t until_ms; /* 0 = none */
    struct hf_prng prng;
    bool is_flapping, is_swizzled, is_open;
    bool blocks[HF_SIM_NODES_MAX][HF_SIM_NODES_MAX];
    uint64_t next_ms;
    unsigned stopped; /* swizzled: links that are, and ... */
    bool is_restoring;
};
struct hf_sim_bad_messages;

enum key_kind { KEY_PLAIN, KEY_COUNTER, KEY_VERSIONED, KEY_EXPIRING, KEY_KINDS };

struct sim {
    uint64_t seed;
    struct hf_sim_spec spec;
    struct hf_sim_world *world;
    struct hf_prng prng; /* of whoever has its turn (hf_sim_draw_as), apart from the world's */
    uint64_t turn;       /* number of the step of TURN_MS since the start */
    unsigned faults;     /* FAULT_... */
    unsigned rarity[3];  /* of faults of nodes, disks and networks: each has its own rate in a seed, 1 = often */
    unsigned n;          /* of the initial members; their numbers come first */
    unsigned n_all;      /* with those that may join */
    struct node nodes[NODES_MAX];
    struct client clients[CLIENTS];
    struct client visitor; /* reads at a node that was just resumed, before it hears what it missed */
    struct hf_model *model;
    struct hf_audit *audit;
    struct hf_sim_logs *logs;
    unsigned works;            /* bits of enum work */
    uint64_t token;            /* that some client had, for others to wait for */
    bool is_bank_open;         /* the accounts were made */
    unsigned list_base;        /* clients append to a window of lists that moves on */
    uint64_t lock_high[LOCKS]; /* the greatest token that anyone was told */
    struct {
        uint64_t session, sent, answered; /* of a counter that only one session counts: numbers used, and answered */
        bool is_in_hash;
    } counters[COUNTERS_MAX];
    unsigned n_counters;
    struct hf_buf feed_sums; /* u32 by index: of what the nodes tell of each entry, 0 = nothing yet */
    struct {
        struct hf_buf elements; /* bits of enum element, by value */
        uint64_t n_unsure;      /* elements that may have been handed out to nobody */
    } waits;
    struct {
        struct hf_buf entries;                        /* bits of enum entry_state, by value */
        struct stream_entry recent[4][STREAM_RECENT]; /* that clients know, by stream */
    } streams;
    struct hf_history keys[KEYS];
    uint32_t key_base; /* clients work on a window of keys that moves on, so that histories stay short */
    uint64_t next_value;
    uint64_t clock; /* rises with every invocation and completion */
    uint64_t acked, unknown, failed, reads;
    struct {
        uint64_t version, value;
    } versions[VERSIONS_MAX]; /* seen with their values */
    uint64_t heal_ms;
    struct {
        uint64_t index;
        char digest[40];
    } digests[DIGESTS_MAX];
    bool is_healing, is_ending, is_broken, trace, is_telling; /* ending: clients ask nothing more */
    char complaint[1024];
    const char *complaint_format;
    bool heals;            /* auto-repair */
    bool knows_harm;       /* all damage is recorded in the nodes, so any other report is a false alarm */
    struct {               /* a file as it was a moment ago, for a lost write */
        struct node *node; /* NULL = none */
        unsigned life;
        uint64_t until_ms;
        char path[64];
        struct hf_buf bytes;
    } earlier;
    struct node *trusted; /* by the operator, when replicas differ and no majority agrees */
    bool has_leases;      /* of reads; each node has a length of its own, and a clock that drifts */
    uint64_t by_lease;    /* gates that passed so, on nodes that ended */
    /* Of a scripted case, may be NULL: changes what a node starts with. */
    void (*tune)(struct sim *s, struct node *n, struct hf_consensus_config *c);
    void (*sizes)(const struct sim *s, struct hf_replica_config *c); /* may be NULL: other sizes than a seed's */
    /* sizes of this seed's nodes */
    uint64_t journal_max, journal_pin, snapshot_rate, chunk_bytes;
    /* operators: one request at a time */
    struct hf_member_request ask;
    bool is_asking;
    uint64_t asked_ms, answered_ms, wiped_ms;
    /* raft ids that were given out: to whom (number and life), and whether the holder's disk is lost */
    struct {
        unsigned number, life;
        bool is_lost;
    } ids[IDS_MAX];
    unsigned crashes, pauses, partitions, hangs, wipes, installs, joins, changes, removals, refusals;
    uint64_t tally[TALLIES];
    /* the cluster's clock: what it showed once, when that was, and the latest term that it was read in */
    int64_t clock_began_at;
    uint64_t clock_began_ms, clock_term;
    uint64_t clock_from; /* whose clock that was: the leader's of this term */
    struct hf_sim_shape shape;
    struct hf_sim_bad_messages *messages;
};

/* From here on `prng` is a generator that depends on the seed, the turn and this drawer alone: whatever is left out of
 * a run, what the others draw in a turn stays the same. */
void hf_sim_draw_as(struct sim *s, unsigned drawer);
void hf_sim_complain(struct sim *s, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
void hf_sim_trace(const struct sim *s, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
uint64_t hf_sim_now_ms(const struct sim *s);

/* ---- run.c: a scripted case does this, and between hf_sim_begin and hf_sim_settle what it likes: crash and start
 * nodes (nodes.c), block links, pause, hang disks (world.h), connect clients and send commands (clients.c), run, and
 * look at is_broken and complaint, which hold the first thing that was wrong. */
/* A world without nodes, without random faults and without random clients; the process has one at a time. Sizes, rules
 * of the world, has_leases, tune and works may be set before hf_sim_begin. hf_command_table_init was called before. */
struct sim *hf_sim_new(uint64_t seed);
/* Starts n nodes, which form a cluster in the next second or two; n_all - n more may join. */
void hf_sim_begin(struct sim *s, unsigned n, unsigned n_all);
/* Ends early once something is wrong. Clients work if `works` is not 0. Nodes that are down or paused stay so. */
void hf_sim_run_for(struct sim *s, uint64_t ms);
/* Nothing goes wrong any more: links work, nodes run; what lost its disk joins anew (with FAULT_MEMBERS in faults). */
void hf_sim_heal(struct sim *s);
/* Heals if need be; clients stop; runs until every member has the same state, and checks that no file is left behind.
 */
void hf_sim_settle(struct sim *s);
/* After settling: judges histories, counters, and what was sent against the log; then stops every node and looks for
 * what they left behind in the world and on their disks. */
bool hf_sim_verdict(struct sim *s);
void hf_sim_free(struct sim *s);
/* Did something go wrong, or is this as far as the run was to go? */
bool hf_sim_is_over(const struct sim *s);
/* The whole of it for a seed. Histories that are wrong, and how the nodes stand after is_traced or until_ms, go to
 * stdout. False: something was wrong. */
bool hf_sim_run_seed(const struct hf_sim_spec *spec, struct hf_sim_outcome *out);

/* "name 1, name 2, ...": what happened how often, without what never did. */
void hf_sim_print_tally(const uint64_t tally[TALLIES]);

/* ---- jobs.c: runs in processes of their own */
/* What one of them came to. A process that died (an assertion, a sanitizer, a leak) or did not end is a failure too. */
struct hf_sim_job {
    struct hf_sim_spec spec;
    struct hf_sim_outcome outcome;
    struct hf_sim_event *events; /* if wants_events; up to the failure */
    size_t n_events;
    char *text; /* what it printed, NULL = nothing */
};
struct hf_sim_jobs {
    unsigned processes;
    unsigned timeout_s; /* of processor time; ten times that of real time */
    bool wants_events;
    void *data;
    /* The next run; false = no more (it is not asked again). */
    bool (*next)(void *data, struct hf_sim_spec *spec);
    /* In the order in which they were asked for. The job's memory goes away afterwards. False: no more runs. */
    bool (*done)(void *data, struct hf_sim_job *job);
};
void hf_sim_jobs_run(const struct hf_sim_jobs *jobs);
/* The command that repeats a run, with the options that it needs. Free it with hf_free. */
char *hf_sim_command(const struct hf_sim_spec *spec);

/* ---- bench.c */
struct hf_sim_bench {
    unsigned nodes, seconds, writes; /* virtual seconds; writes: of 100 commands */
    uint64_t rate;                   /* commands a virtual second */
};
/* Prints how fast it went. False: a command was not answered, or with an error. */
bool hf_sim_bench(const struct hf_sim_bench *what);

/* ---- minimise.c */
/* Shrinks a failing run; prints the shortest command and its faults. False: it does not fail. */
bool hf_sim_minimise(const struct hf_sim_spec *spec, unsigned processes, unsigned timeout_s);

/* ---- nodes.c */
void hf_sim_start(struct sim *s, struct node *n);
void hf_sim_stop(struct sim *s, struct node *n, bool is_crash);
/* The process ends, the machine goes on. */
void hf_sim_exit(struct sim *s, struct node *n);
/* After each turn of the world: takes away nodes that could not go on, and restarts those that ask for it. */
void hf_sim_reap(struct sim *s);
/* The disk is gone; the number is free for another node. */
void hf_sim_wipe(struct sim *s, struct node *n);
/* The directory becomes a new node's that joins in the place of the old one (holdfast repair). False: not possible. */
bool hf_sim_rejoin(struct sim *s, struct node *n);
bool hf_sim_is_up(const struct node *n); /* runs, and is not paused */
void hf_sim_probe(struct sim *s, struct node *n);
/* Looks at every node: ids, members, journals; stops nodes that were removed or gave up. */
void hf_sim_watch(struct sim *s);
/* While a leader has a lease of reads there is no later one. */
void hf_sim_check_leases(struct sim *s);
uint64_t hf_sim_gates_by_lease(const struct sim *s);
/* At the quiet end: files that nobody needs. */
void hf_sim_check_files(struct sim *s, struct node *n);

/* ---- clients.c */
/* A new connection of this client to this node; what it had is abandoned. False: the node is down or paused. */
bool hf_sim_connect(struct client *c, struct node *n);
struct request *hf_sim_new_request(const char *text);
void hf_sim_release_request(struct hf_dispatch_req *req);
/* Words separated by blanks. Of a read, level and bound (BOUNDED) are set. */
struct request *hf_sim_send(struct sim *s, struct client *c, const char *text, enum hf_read_level level,
                            uint64_t bound_ms,
                            void (*done)(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply));
/* A command that is put together word by word. */
struct hf_sim_text {
    char s[TEXT_MAX];
    size_t len;
};
void hf_sim_add(struct hf_sim_text *t, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Nobody but the audit looks at its answer; a read is of some level. */
void hf_sim_send_text(struct sim *s, struct client *c, const struct hf_sim_text *t);
/* Some level for a read, and its bound. */
enum hf_read_level hf_sim_choose_level(struct sim *s, uint64_t *bound_ms);
/* The client's commands are lost from its sight: they may have happened. */
void hf_sim_abandon(struct client *c);
void hf_sim_client_turn(struct sim *s, struct client *c);
const char *hf_sim_work_name(enum work w);
/* Reads at a node that was just resumed. */
void hf_sim_visit(struct sim *s, struct node *n);

/* ---- logs.c: what nodes write to their logs, and who leads */
void hf_sim_logs_begin(struct sim *s);
void hf_sim_logs_free(struct sim *s);
/* A node was given this entry as committed. */
void hf_sim_logs_committed(struct sim *s, const struct hf_log_entry *e);
void hf_sim_check_leaders(struct sim *s);
void hf_sim_logs_deafen(void);

/* ---- clock.c */
void hf_sim_check_clock(struct sim *s);

/* ---- audit.c */
void hf_sim_audit_begin(struct sim *s);
void hf_sim_audit_free(struct sim *s);
/* What is applied from here on is not compared with anything. */
void hf_sim_audit_deafen(void);
void hf_sim_audit_sent(struct sim *s, struct client *c, struct request *r);
/* Checks an answer, and says what it is. */
enum answer hf_sim_audit_answer(struct sim *s, struct client *c, struct request *r);
/* At the quiet end: reads everything at every node; then what was sent and what the log holds. */
void hf_sim_audit_read_all(struct sim *s, struct node *n);
void hf_sim_audit_log(struct sim *s);

/* ---- work_*.c: one turn of a client */
void hf_sim_work_reads(struct sim *s, struct client *c);
void hf_sim_work_once(struct sim *s, struct client *c);
void hf_sim_work_bank(struct sim *s, struct client *c);
void hf_sim_work_list(struct sim *s, struct client *c);
void hf_sim_work_lock(struct sim *s, struct client *c);
void hf_sim_work_hash(struct sim *s, struct client *c);
void hf_sim_work_string(struct sim *s, struct client *c);
void hf_sim_work_queue(struct sim *s, struct client *c);
void hf_sim_work_set(struct sim *s, struct client *c);
void hf_sim_work_zset(struct sim *s, struct client *c);
void hf_sim_work_wait(struct sim *s, struct client *c);
void hf_sim_work_stream(struct sim *s, struct client *c);
void hf_sim_work_script(struct sim *s, struct client *c);
/* feed.c: a node that has just started is heard. */
void hf_sim_listen(struct node *n);
/* In the end: where the elements are. */
void hf_sim_check_waits(struct sim *s);
/* And the entries of the log. */
void hf_sim_check_streams(struct sim *s);
/* At the end. */
void hf_sim_check_counters(struct sim *s);

/* ---- faults.c */
/* Names of the kinds FAULT_..., NULL beyond the last; of the works in clients.c. */
const char *hf_sim_fault_name(unsigned bit);
void hf_sim_choose_faults(struct sim *s);
/* The same choices without any fault: a fast network and disk, long journals. */
void hf_sim_choose_calm(struct sim *s);
/* How patient a node is that starts, how long its leases are, how fast its clock runs; sim's tune has the last word. */
void hf_sim_choose_clock(struct sim *s, struct node *n, struct hf_consensus_config *c);
void hf_sim_fault_turn(struct sim *s);
/* Everything about a fault of this turn (of the kind FAULT_...) is drawn, and it can be done: does it happen? Traces it
 * as `fault @TURN text` and keeps it for reports. Called once for each fault; a false answer leaves it undone. */
bool hf_sim_fault(struct sim *s, unsigned kind, const char *fmt, ...) __attribute__((format(printf, 3, 4)));

/* The node that leads, or else this one. */
struct node *hf_sim_leader_or(struct sim *s, struct node *n);

/* ---- faults_damage.c */
void hf_sim_damage_turn(struct sim *s);

/* ---- integrity.c */
void hf_sim_integrity_begin(struct sim *s);
void hf_sim_integrity_free(struct sim *s);
/* Record that the node's data is harmed. It counts as lost for hf_sim_may_wipe from now on. */
void hf_sim_harm(struct sim *s, struct node *n, enum harm harm);
/* The next string that the node stores has a wrong last byte. */
void hf_sim_misapply(struct sim *s, struct node *n);
/* May its state differ from the others without its knowledge? */
bool hf_sim_is_suspect(const struct node *n);
/* This state is given an entry whose replies are wanted. */
void hf_sim_note_writes(struct sim *s, const struct hf_state *st);
bool hf_sim_is_by_suspect(const struct sim *s, const struct request *r);
/* The answer is wrong. True: a suspect computed it, and has to report its index. */
bool hf_sim_excuse(struct sim *s, const struct request *r);
/* Check what a running node reports; is_last: its process is about to end. */
void hf_sim_check_reports(struct sim *s, struct node *n, bool is_last);
/* All faults have ended. False with `why`: a node has a fault or another state, or has not been scrubbed since. */
bool hf_sim_is_whole(struct sim *s, char *why, size_t why_size);
/* From now on no wrong answer and no other digest is excused. */
void hf_sim_trust_all(struct sim *s);

/* ---- upkeep.c */
void hf_sim_upkeep_turn(struct sim *s);

/* ---- faults_disk.c */
/* NULL: the node has none. */
struct hf_sim_disk *hf_sim_disk_of(const struct node *n);
void hf_sim_disk_turn(struct sim *s);
/* min-free-disk of this seed's nodes; 0 = nobody looks. */
uint64_t hf_sim_free_bytes_min(const struct sim *s);
/* A node cannot go on, or (it has no `node` yet) does not start: is there a reason? */
bool hf_sim_may_fail(struct sim *s, struct node *n, int err, const char *why);

/* ---- faults_net.c */
void hf_sim_net_turn(struct sim *s);
/* At the quiet end: every stream in which a bit was flipped was closed. */
void hf_sim_net_end(struct sim *s);
void hf_sim_net_free(struct sim *s);

/* ---- members.c */
void hf_sim_member_turn(struct sim *s);
/* An operator asks this node to demote a member. */
void hf_sim_demote(struct sim *s, struct node *by, uint64_t id);
/* May this node's disk be lost: can the others form a quorum whatever configuration they end with? */
bool hf_sim_may_wipe(struct sim *s, const struct node *victim);
/* Does this node know a member that does not run? */
bool hf_sim_has_dead_member(const struct sim *s, const struct node *by);
/* Every node is where it belongs; else `why` says which is not. */
bool hf_sim_members_settled(struct sim *s, char *why, size_t why_size);

#endif
