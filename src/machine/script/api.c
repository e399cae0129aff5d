/* api.c: the Lua table `redis`. Its functions and their error messages are those that Redis defines. */
#include "script/internal.h"

#include "base/assert.h"
#include "base/mem.h"
#include "command/command.h"
#include "types/collection.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include <openssl/evp.h>

#define CALL_STEPS       100u /* the least that a command costs */
#define WORD_STEPS       4u
#define BYTES_A_STEP     32u
#define DIGITS_STEPS     100u /* of the search for the shortest text of a number */
#define NUMBER_BYTES_MAX HF_SCORE_TEXT_MAX

/* ---- errors ---------------------------------------------------------------------------------------- */

void push_error(lua_State *L, const char *text, size_t len)
{
    lua_createtable(L, 0, 1);
    lua_pushlstring(L, text, len);
    lua_setfield(L, -2, "err");
}

int raise(lua_State *L, const char *text)
{
    push_error(L, text, strlen(text));
    return lua_error(L);
}

/* ---- commands -------------------------------------------------------------------------------------- */

/* As Redis 8 does, with the fewest digits that identify the number. Below that level, fractions have 17 digits. */
static size_t format_number(lua_State *L, char text[NUMBER_BYTES_MAX], lua_Number v)
{
    if (machine_of(L)->call->level >= HF_LEVEL_REDIS_8 && v == v && !(fabs(v) <= 0x1p62 && v == floor(v))) {
        spend(L, DIGITS_STEPS);
        return hf_format_double(text, v, HF_LEVEL_REDIS_8);
    }
    if (v >= INTEGER_MIN && v < INTEGER_END && (lua_Number)(int64_t)v == v)
        return hf_format_int64(text, (int64_t)v);
    if (v != v) /* the machines differ in its sign */
        return (size_t)snprintf(text, NUMBER_BYTES_MAX, "nan");
    /* A member of the last release does not make this comparison, and must arrive at the same number of steps. */
    count_for(NULL);
    machine_of(L)->call->has_long_number |=
        (size_t)snprintf(NULL, 0, "%.17g", v) != hf_format_double(text, v, HF_LEVEL_REDIS_8);
    count_for(machine_of(L)->heap);
    return (size_t)snprintf(text, NUMBER_BYTES_MAX, "%.17g", v);
}

/* The arguments as words, which stay valid as long as these are on the stack. False: the error is on the stack. */
static bool take_words(lua_State *L, struct hf_args *words)
{
    struct machine *m = machine_of(L);
    uint32_t n = (uint32_t)lua_gettop(L);
    uint64_t bytes = 0;

    if (n == 0) {
        lua_pushliteral(L, "ERR Please specify at least one argument for this redis lib call");
        return false;
    }
    if (m->words_cap < n) {
        m->words_cap = 2 * n;
        m->words = hf_realloc(m->words, m->words_cap * sizeof m->words[0]);
    }
    m->text.len = 0;
    (void)hf_buf_reserve(&m->text, n * NUMBER_BYTES_MAX);
    for (uint32_t i = 0; i < n; i++) {
        int at = (int)i + 1;
        size_t len;

        if (lua_type(L, at) == LUA_TNUMBER) {
            char *text = (char *)m->text.data + m->text.len;

            len = format_number(L, text, lua_tonumber(L, at));
            m->text.len += NUMBER_BYTES_MAX;
            m->words[i] = hf_slice(text, len);
        } else if (lua_type(L, at) == LUA_TSTRING) {
            const char *text = lua_tolstring(L, at, &len);

            m->words[i] = hf_slice(text, len);
        } else {
            lua_pushliteral(L, "ERR Lua redis lib command arguments must be strings or integers");
            return false;
        }
        bytes += len;
    }
    spend(L, CALL_STEPS + n * WORD_STEPS + bytes / BYTES_A_STEP);
    *words = (struct hf_args){.at = m->words, .n = n};
    return true;
}

/* The text on top of the stack becomes {err = text}. */
static void make_error(lua_State *L)
{
    lua_createtable(L, 0, 1);
    lua_insert(L, -2);
    lua_setfield(L, -2, "err");
}

static int run_command(lua_State *L, bool raises)
{
    struct machine *m = machine_of(L);
    struct hf_args words;
    struct hf_reader in;
    enum hf_reply_tag tag;
    uint64_t steps;

    if (!m->call)
        return raise(L, "ERR redis.call can only be used by a script that runs, not while functions are loaded");
    if (!take_words(L, &words)) {
        make_error(L);
        return raises ? lua_error(L) : 1;
    }
    m->reply.buf.len = 0;
    steps = m->call->run(m->call, &words, &m->reply);
    if (m->call->may_go_on && !m->call->may_go_on(m->call))
        m->over = OVER_CANCELED;
    else if (m->call->written_bytes > m->memory_max && !m->sandbox->is_legacy)
        m->over = OVER_WRITES;
    spend(L, steps + m->reply.buf.len / BYTES_A_STEP);
    lua_settop(L, 0);
    in = hf_reader(hf_buf_slice(&m->reply.buf));
    tag = hf_reply_first_tag(hf_buf_slice(&m->reply.buf));
    push_reply(L, &in, m->protocol);
    return raises && tag == HF_REPLY_ERROR ? lua_error(L) : 1;
}

int redis_call(lua_State *L)
{
    return run_command(L, true);
}

static int redis_pcall(lua_State *L)
{
    return run_command(L, false);
}

/* ---- small things ---------------------------------------------------------------------------------- */

static int redis_sha1hex(lua_State *L)
{
    uint8_t digest[EVP_MAX_MD_SIZE];
    char text[41];
    const char *s;
    size_t len;

    if (lua_gettop(L) != 1)
        return raise(L, "ERR wrong number of arguments");
    s = luaL_checklstring(L, 1, &len);
    spend(L, 10 + len / 4);
    if (EVP_Digest(s, len, digest, NULL, EVP_sha1(), NULL) != 1)
        hf_fatal("SHA-1 is not available in this system's libcrypto");
    hf_format_hex(text, digest, 20);
    lua_pushlstring(L, text, 40);
    return 1;
}

static bool has_one_text(lua_State *L)
{
    if (lua_gettop(L) == 1 && lua_type(L, 1) == LUA_TSTRING)
        return true;
    lua_pushliteral(L, "ERR wrong number or type of arguments");
    make_error(L);
    return false;
}

/* The first word is the error's code; a single word has none. */
static int redis_error_reply(lua_State *L)
{
    const char *text;

    if (!has_one_text(L))
        return 1;
    text = lua_tostring(L, 1);
    if (text[0] == '-')
        text++;
    if (strchr(text, ' '))
        lua_pushstring(L, text);
    else
        lua_pushfstring(L, "ERR %s", text);
    make_error(L);
    return 1;
}

static int redis_status_reply(lua_State *L)
{
    if (!has_one_text(L))
        return 1;
    lua_createtable(L, 0, 1);
    lua_pushvalue(L, 1);
    lua_setfield(L, -2, "ok");
    return 1;
}

static int redis_setresp(lua_State *L)
{
    int protocol = int_at(L, 1);

    if (lua_gettop(L) != 1)
        return raise(L, "ERR redis.setresp() requires one argument.");
    if (protocol != 2 && protocol != 3)
        return raise(L, "ERR RESP version must be 2 or 3.");
    machine_of(L)->protocol = protocol;
    return 0;
}

static int redis_log(lua_State *L)
{
    struct machine *m = machine_of(L);
    int n = lua_gettop(L), level;
    luaL_Buffer b;
    size_t len;
    const char *text;

    if (n < 2)
        return raise(L, "ERR redis.log() requires two arguments or more.");
    if (!lua_isnumber(L, 1))
        return raise(L, "ERR First argument must be a number (log level).");
    level = int_at(L, 1);
    if (level < SCRIPT_DEBUG || level > SCRIPT_WARNING)
        return raise(L, "ERR Invalid log level.");
    luaL_buffinit(L, &b);
    for (int i = 2; i <= n; i++) {
        if (!lua_isstring(L, i))
            continue;
        if (i > 2)
            luaL_addchar(&b, ' ');
        lua_pushvalue(L, i);
        luaL_addvalue(&b);
    }
    luaL_pushresult(&b);
    text = lua_tolstring(L, -1, &len);
    spend(L, CALL_STEPS + len / BYTES_A_STEP);
    if (m->call && m->call->log)
        m->call->log(m->call, (enum script_level)level, hf_slice(text, len));
    return 0;
}

/* All writes of a script are replicated, whatever it says. */
static int redis_set_repl(lua_State *L)
{
    if (lua_gettop(L) != 1)
        return raise(L, "ERR redis.set_repl() requires one argument.");
    if ((int_at(L, 1) & ~3) != 0)
        return raise(L, "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
    return 0;
}

static bool is_since(const struct hf_command *row, const char *release)
{
    return row && row->doc.since && strcmp(row->doc.since, release) == 0;
}

/* Reports whether this release has added the command. */
static bool is_new_in(const struct hf_args *words, const char *release)
{
    const struct hf_command *row = hf_command_find(words->at[0]);

    for (const struct hf_command *sub = row && words->n > 1 ? row->subcommands : NULL; sub && sub->name; sub++)
        if (is_since(sub, release) && hf_slice_is(words->at[1], strchr(sub->name, '|') + 1))
            return true;
    return is_since(row, release);
}

const struct hf_command *script_resolve(const struct hf_args *words, uint32_t level, struct hf_reply *problem)
{
    /* The nodes of level 4 do not know these, and a script can store the error. */
    static const char *const added[] = {"hf.archive", "hf.follow", "xidmprecord", "hf.check", "hf.compact",
                                        "hf.fetch",   "hf.group",  "hf.produce",  "hf.tier",  "hf.topic",
                                        "replconf",   "sync",      "monitor",     "waitaof",  "sql.exec",
                                        "sql.query",  "sql.run",   "sql.import"};
    bool is_legacy = level < HF_LEVEL_CORRECTIONS;

    if (level < HF_LEVEL_ATOMIC && is_new_in(words, "0.4.0"))
        return NULL;
    if (level < HF_LEVEL_NEIGHBOURS && is_new_in(words, "0.5.0"))
        return NULL;
    if (level <= HF_LEVEL_AUTOMATIC && is_new_in(words, "0.6.0")) /* members of 0.5.0 must get the same error (R804) */
        return NULL;
    if (level < HF_LEVEL_ONE_PASSWORD && is_new_in(words, "0.7.0"))
        return NULL;
    for (size_t i = 0; is_legacy && i < sizeof added / sizeof added[0]; i++)
        if (hf_slice_is(words->at[0], added[i]))
            return NULL;
    if (is_legacy && words->n > 1 && hf_slice_is(words->at[0], "memory") && hf_slice_is(words->at[1], "stats"))
        return NULL;
    if (is_legacy && words->n > 1 && hf_slice_is(words->at[0], "client") &&
        (hf_slice_is(words->at[1], "pause") || hf_slice_is(words->at[1], "unpause")))
        return NULL;
    if (is_legacy && words->n > 1 && hf_slice_is(words->at[0], "hf.member") && hf_slice_is(words->at[1], "spare"))
        return NULL;
    return hf_command_resolve(words, problem);
}

/* A library that is being loaded has no call, and must behave alike at every later level. */
static uint32_t level_of(const struct machine *m)
{
    if (m->sandbox->is_legacy)
        return HF_LEVEL_SCRIPTS;
    return m->call && m->call->level > HF_LEVEL_CORRECTIONS ? m->call->level : HF_LEVEL_CORRECTIONS;
}

/* In a legacy sandbox, the result is true for every valid command. */
static int redis_acl_check_cmd(lua_State *L)
{
    struct machine *m = machine_of(L);
    struct hf_reply problem = {.discard = true};
    const struct hf_command *row;
    struct hf_args words;

    if (!take_words(L, &words)) {
        make_error(L);
        return lua_error(L);
    }
    row = script_resolve(&words, level_of(m), &problem);
    if (!row)
        return raise(L, "ERR Invalid command passed to redis.acl_check_cmd()");
    lua_pushboolean(L, m->sandbox->is_legacy || !m->call || m->call->may_run(m->call, row, &words));
    return 1;
}

static int answer_true(lua_State *L)
{
    lua_pushboolean(L, 1);
    return 1;
}

/* redis.breakpoint and redis.debug, without a debugger. */
static int answer_false(lua_State *L)
{
    lua_pushboolean(L, 0);
    return 1;
}

static int answer_nothing(lua_State *L)
{
    (void)L;
    return 0;
}

/* ---- functions ------------------------------------------------------------------------------------- */

static const struct {
    const char *name;
    unsigned flag;
} flags[] = {{"no-writes", SCRIPT_NO_WRITES},
             {"allow-oom", SCRIPT_ALLOW_OOM},
             {"allow-stale", SCRIPT_ALLOW_STALE},
             {"no-cluster", SCRIPT_NO_CLUSTER},
             {"allow-cross-slot-keys", SCRIPT_ALLOW_CROSS_SLOT}};

unsigned script_flag(struct hf_slice word)
{
    for (size_t i = 0; i < sizeof(flags) / sizeof(flags[0]); i++)
        if (hf_slice_is(word, flags[i].name))
            return flags[i].flag;
    return 0;
}

const char *script_flag_name(unsigned *of)
{
    for (size_t i = 0; i < sizeof(flags) / sizeof(flags[0]); i++) {
        if (*of & flags[i].flag) {
            *of &= ~flags[i].flag;
            return flags[i].name;
        }
    }
    return NULL;
}

/* Of the table on top. */
static unsigned read_flags(lua_State *L)
{
    unsigned all = 0;

    for (int i = 1;; i++) {
        size_t len;
        const char *word;
        unsigned flag;

        lua_rawgeti(L, -1, i);
        if (lua_isnil(L, -1))
            break;
        word = lua_tolstring(L, -1, &len);
        flag = word ? script_flag(hf_slice(word, len)) : 0;
        if (flag == 0)
            raise(L, "ERR unknown flag given");
        all |= flag;
        lua_pop(L, 1);
    }
    lua_pop(L, 1);
    return all;
}

/* The name at this index of the stack. A zero byte makes it invalid when the library is loaded; libraries that were
 * loaded below level 5 keep the part before that byte. */
static const char *to_name(lua_State *L, int at)
{
    const struct machine *m = machine_of(L);
    size_t len;
    const char *name = lua_tolstring(L, at, &len);

    return strlen(name) != len && m->on_function && !m->sandbox->is_legacy ? "" : name;
}

enum option { OPTION_NAME, OPTION_DESCRIPTION, OPTION_CALLBACK, OPTION_FLAGS, N_OPTIONS };

/* The fields of the table that redis.register_function accepts as its only argument. */
static const struct {
    const char *key;
    int type; /* a number counts as a string */
    const char *if_wrong, *if_missing;
} options[N_OPTIONS] = {
    [OPTION_NAME] = {"function_name", LUA_TSTRING,
                     "ERR function_name argument given to redis.register_function must be a string",
                     "ERR redis.register_function must get a function name argument"},
    [OPTION_DESCRIPTION] = {"description", LUA_TSTRING,
                            "ERR description argument given to redis.register_function must be a string", NULL},
    [OPTION_CALLBACK] = {"callback", LUA_TFUNCTION,
                         "ERR callback argument given to redis.register_function must be a function",
                         "ERR redis.register_function must get a callback argument"},
    [OPTION_FLAGS] = {"flags", LUA_TTABLE,
                      "ERR flags argument to redis.register_function must be a table representing function flags",
                      NULL}};

/* Validates the key and the value on top of the stack. */
static enum option check_option(lua_State *L)
{
    int type = lua_isstring(L, -1) ? LUA_TSTRING : lua_type(L, -1);

    if (lua_type(L, -2) != LUA_TSTRING)
        raise(L, "ERR named argument key given to redis.register_function is not a string");
    for (enum option o = 0; o < N_OPTIONS; o++) {
        if (!hf_slice_is(hf_slice_str(lua_tostring(L, -2)), options[o].key))
            continue;
        if (type != options[o].type)
            raise(L, options[o].if_wrong);
        return o;
    }
    return (enum option)raise(L, "ERR unknown argument given to redis.register_function");
}

/* Leaves the callback at index 2 of the stack. */
static void read_options(lua_State *L, struct script_function *f)
{
    bool is_given[N_OPTIONS] = {false};

    if (!lua_istable(L, 1))
        raise(L, "ERR calling redis.register_function with a single argument is only applicable to Lua table "
                 "(representing named arguments).");
    for (lua_settop(L, 3); lua_next(L, 1) != 0; lua_pop(L, 1)) {
        enum option o = check_option(L);

        is_given[o] = true;
        if (o == OPTION_NAME) {
            f->name = to_name(L, -1);
        } else if (o == OPTION_DESCRIPTION) {
            f->description = lua_tostring(L, -1);
        } else if (o == OPTION_FLAGS) {
            f->flags = read_flags(L);
        } else {
            lua_pushvalue(L, -1);
            lua_replace(L, 2);
        }
    }
    for (enum option o = 0; o < N_OPTIONS; o++)
        if (!is_given[o] && options[o].if_missing)
            raise(L, options[o].if_missing);
}

static void check_name(lua_State *L, const char *name)
{
    size_t len = strlen(name);

    for (size_t i = 0; i < len; i++)
        if (!isalnum((unsigned char)name[i]) && name[i] != '_')
            len = 0;
    if (len == 0)
        raise(L, "ERR Library names can only contain letters, numbers, or underscores(_) and must be at least one "
                 "character long");
    if (len > SCRIPT_NAME_MAX)
        raise(L, "ERR the name of a function is longer than 256 characters");
    static_assert(SCRIPT_NAME_MAX == 256, "the text above names the limit");
}

/* The functions of a library are in a table of the registry, by name. */
int register_function(lua_State *L)
{
    struct machine *m = machine_of(L);
    struct script_function f = {.name = ""};

    if (!m->loading)
        return raise(L, "ERR redis.register_function can only be called on FUNCTION LOAD command");
    switch (lua_gettop(L)) {
    case 1:
        read_options(L, &f);
        break;
    case 2:
        if (!lua_isstring(L, 1))
            return raise(L, "ERR first argument to redis.register_function must be a string");
        if (!lua_isfunction(L, 2))
            return raise(L, "ERR second argument to redis.register_function must be a function");
        f.name = to_name(L, 1);
        break;
    default:
        return raise(L, "ERR wrong number of arguments to redis.register_function");
    }
    check_name(L, f.name);
    lua_settop(L, 2);
    lua_getfield(L, LUA_REGISTRYINDEX, "functions");
    lua_getfield(L, -1, f.name);
    if (!lua_isnil(L, -1))
        return raise(L, "ERR Function already exists in the library");
    if (m->n_functions == SCRIPT_FUNCTIONS_MAX)
        return raise(L, "ERR a library can have 1024 functions");
    static_assert(SCRIPT_FUNCTIONS_MAX == 1024, "the text above names the limit");
    m->n_functions++;
    lua_pop(L, 1);
    lua_pushvalue(L, 2);
    lua_setfield(L, -2, f.name);
    if (m->on_function)
        m->on_function(m->function_data, &f);
    return 0;
}

void open_redis(lua_State *L)
{
    static const luaL_Reg functions[] = {{"call", redis_call},
                                         {"pcall", redis_pcall},
                                         {"sha1hex", redis_sha1hex},
                                         {"error_reply", redis_error_reply},
                                         {"status_reply", redis_status_reply},
                                         {"setresp", redis_setresp},
                                         {"log", redis_log},
                                         {"set_repl", redis_set_repl},
                                         {"replicate_commands", answer_true},
                                         {"acl_check_cmd", redis_acl_check_cmd},
                                         {"breakpoint", answer_false},
                                         {"debug", answer_nothing},
                                         {"register_function", register_function},
                                         {NULL, NULL}};
    static const struct {
        const char *name;
        int value;
    } numbers[] = {{"LOG_DEBUG", SCRIPT_DEBUG},
                   {"LOG_VERBOSE", SCRIPT_VERBOSE},
                   {"LOG_NOTICE", SCRIPT_NOTICE},
                   {"LOG_WARNING", SCRIPT_WARNING},
                   {"REPL_NONE", 0},
                   {"REPL_AOF", 1},
                   {"REPL_SLAVE", 2},
                   {"REPL_REPLICA", 2},
                   {"REPL_ALL", 3},
                   {"REDIS_VERSION_NUM", HF_REDIS_VERSION_NUMBER}};

    lua_newtable(L);
    set_functions(L, functions);
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        lua_pushnumber(L, numbers[i].value);
        lua_setfield(L, -2, numbers[i].name);
    }
    lua_pushliteral(L, HF_REDIS_VERSION);
    lua_setfield(L, -2, "REDIS_VERSION");
    lua_pushvalue(L, -1);
    lua_setfield(L, -3, "server");
    lua_setfield(L, -2, "redis");
}
