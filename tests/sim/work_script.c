/* work_script.c: the script workload: randomly generated scripts, and a function that is constantly replaced by a
 * read-only version, which any node may run, or by one that writes. model_script.c defines the expected replies and
 * effects. */
#include "sim/sim.h"

#define SCRIPT_KEYS 3u
#define STEPS       4u

static unsigned below(struct sim *s, unsigned n)
{
    return (unsigned)hf_prng_below(&s->prng, n);
}

static void on_nothing(struct sim *s, struct request *r, enum answer answer, struct hf_slice reply)
{
    (void)s;
    (void)r;
    (void)answer;
    (void)reply;
}

/* One step in Lua, without a blank, and as letters. */
static void add_step(struct sim *s, struct hf_sim_text *lua, struct hf_sim_text *letters, unsigned depth)
{
    unsigned key = below(s, SCRIPT_KEYS), n = 1 + below(s, 9), what = below(s, depth < 2 ? 12 : 9);

    switch (what) {
    case 0:
    case 1:
        hf_sim_add(lua, "v=c('INCRBY',KEYS[%u],%u);", key + 1, n);
        hf_sim_add(letters, "a%u%u", key, n);
        break;
    case 2:
        hf_sim_add(lua, "v=tonumber(redis.pcall('INCR',KEYS[%u]))or(-1);", key + 1);
        hf_sim_add(letters, "p%u%u", key, n);
        break;
    case 3:
        hf_sim_add(lua, "v=c('APPEND',KEYS[%u],%u);", key + 1, n);
        hf_sim_add(letters, "c%u%u", key, n);
        break;
    case 4:
    case 5:
        hf_sim_add(lua, "c('SET',KEYS[%u],%u);", key + 1, n);
        hf_sim_add(letters, "s%u%u", key, n);
        break;
    case 6:
        hf_sim_add(lua, "v=c('DEL',KEYS[%u]);", key + 1);
        hf_sim_add(letters, "d%u%u", key, n);
        break;
    case 7:
        hf_sim_add(lua, "v=c('STRLEN',KEYS[%u]);", key + 1);
        hf_sim_add(letters, "l%u%u", key, n);
        break;
    case 8: /* error, but mostly inside of an "if" */
        hf_sim_add(lua, "if(v%%%u==0)then(error)({err='POOR'})end;", n);
        hf_sim_add(letters, "i0%ue00", n);
        break;
    case 9:
    case 10:
        hf_sim_add(lua, "if(v%%%u==0)then\t", n);
        hf_sim_add(letters, "i0%u", n);
        add_step(s, lua, letters, depth + 1);
        hf_sim_add(lua, "end;");
        break;
    default:
        hf_sim_add(lua, "for\t_=1,%u\tdo\t", n);
        hf_sim_add(letters, "f0%u", n);
        add_step(s, lua, letters, depth + 1);
        hf_sim_add(lua, "end;");
        break;
    }
}

static void send_script(struct sim *s, struct client *c)
{
    struct hf_sim_text lua = {.len = 0}, letters = {.len = 0};
    unsigned first = below(s, SCRIPT_KEYS);

    hf_sim_add(&lua, "EVAL local\tv,c=0,redis.call;");
    for (unsigned n = 1 + below(s, STEPS); n > 0; n--)
        add_step(s, &lua, &letters, 0);
    hf_sim_add(&lua, "return(v) 3 E%u E%u E%u %s", first, (first + 1) % SCRIPT_KEYS, (first + 2) % SCRIPT_KEYS,
               letters.s);
    hf_sim_send(s, c, lua.s, HF_READ_LINEARIZABLE, 0, on_nothing);
}

static void load_function(struct sim *s, struct client *c)
{
    hf_sim_send(s, c,
                below(s, 2) ? "FUNCTION LOAD REPLACE #!lua\tname=lib\nredis.register_function{function_name='f',"
                              "flags={'no-writes'},callback=function(k)return(redis.call('GET',k[1]))end}"
                            : "FUNCTION LOAD REPLACE #!lua\tname=lib\nredis.register_function('f',"
                              "function(k)return(redis.call('INCR',k[1]))end)",
                HF_READ_LINEARIZABLE, 0, on_nothing);
}

void hf_sim_work_script(struct sim *s, struct client *c)
{
    struct hf_sim_text t = {.len = 0};
    unsigned what = below(s, 16);

    if (hf_state_level(hf_replica_state(s->nodes[c->at].node)) < HF_LEVEL_FLOOR)
        return;
    if (what < 7) {
        send_script(s, c);
    } else if (what < 8) {
        load_function(s, c);
    } else {
        hf_sim_add(&t, what < 14 ? "FCALL f 1 E%u" : "GET E%u", below(s, SCRIPT_KEYS));
        hf_sim_send_text(s, c, &t);
    }
}
