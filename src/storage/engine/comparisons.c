/* comparisons.c: see comparisons.h.
 *
 * Only the compiled program shows the affinity of each comparison, after views, subqueries and triggers have been
 * expanded. From each instruction that compares without one, the search follows the operands backwards along all paths,
 * through copies, records and temporary tables. It ends where a value is computed or converted, or at a parameter. */
#include "engine/comparisons.h"

#include "engine/preempt.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#define AFFINITY_MASK 0x47 /* in P5 of a comparison */
#define NO_AFFINITY   'A'  /* greater letters convert a value */
#define ARGUMENTS_MAX 127
#define ALL           UINT32_MAX

/* The roles up to LINKS can jump to P2. Those from PARAMETER on can pass a parameter on. */
/* clang-format off */
enum role {
    UNKNOWN, JUMPS, NULL_ROW, DEMANDS_INTEGER, GOTO, JUMP3, COMPARES, PROBES, CALLS_TRIGGER, LINKS,
    INERT, HALT, COLLATION, PERMUTATION, COMPARES_ROWS, DELETES, AGGREGATES, OPENS, SETS_P1, SETS_P2, SETS_P3, NULLS,
    CHECKS_TYPES, AFFINITY,
    PARAMETER, TRIGGER_VALUE, KEEPS, COPIES, MOVES, FUNCTION, RECORD, COLUMN, ROW, INSERTS, N_ROLES
};
/* clang-format on */

static const char *const opcodes[N_ROLES] = {
    [JUMPS] = " Init If IfNot IsNull NotNull IsType ElseEq Once IfPos IfNotZero DecrJumpZero Rewind Last "
              "Sort SorterSort Next Prev SorterNext VNext VFilter SeekRowid NotExists NoConflict IfNotOpen IfSmaller "
              "IfSizeBetween IfEmpty IFindKey SeekScan RowSetRead RowSetTest FkIfZero Filter SequenceTest "
              "SorterCompare ",
    [NULL_ROW] = " IfNullRow ",
    [DEMANDS_INTEGER] = " MustBeInt ",
    [GOTO] = " Goto ",
    [JUMP3] = " Jump ",
    [COMPARES] = " Eq Ne Lt Le Gt Ge ",
    [PROBES] = " SeekLT SeekLE SeekGE SeekGT IdxLT IdxLE IdxGE IdxGT Found NotFound IfNoHope ",
    [CALLS_TRIGGER] = " Program ",
    [LINKS] = " Gosub Return InitCoroutine Yield EndCoroutine ",
    [INERT] = " Transaction TableLock ResultRow Noop Explain Trace Close ColumnsUsed CursorHint CursorLock "
              "CursorUnlock DeferredSeek FinishSeek SeekHit SeekEnd NullRow Delete Clear ResetSorter ResetCount "
              "RowCell RowSetAdd FilterAdd HaltIfNull FkCheck FkCounter MemMax OffsetLimit AggInverse AggFinal "
              "VBegin VOpen VUpdate VInitIn SetSubtype ReadCookie SetCookie CreateBtree ParseSchema SqlExec Expire "
              "ReleaseReg Abortable ",
    [HALT] = " Halt ",
    [COLLATION] = " CollSeq ",
    [PERMUTATION] = " Permutation ",
    [COMPARES_ROWS] = " Compare ",
    [DELETES] = " IdxDelete ",
    [AGGREGATES] = " AggStep ",
    [OPENS] = " OpenRead OpenWrite ReopenIdx OpenEphemeral OpenAutoindex SorterOpen OpenDup OpenPseudo ",
    [SETS_P1] = " Cast AddImm SoftNull ",
    [SETS_P2] = " Integer Int64 Real String String8 Blob Rowid IdxRowid NewRowid Sequence Count Not BitNot IsTrue "
                "ZeroOrNull IntCopy BeginSubrtn GetSubtype ",
    [SETS_P3] = " Add Subtract Multiply Divide Remainder Concat BitAnd BitOr ShiftLeft ShiftRight And Or VColumn "
                "AggValue Offset ",
    [NULLS] = " Null ",
    [CHECKS_TYPES] = " TypeCheck ",
    [AFFINITY] = " Affinity ",
    [PARAMETER] = " Variable ",
    [TRIGGER_VALUE] = " Param ",
    [KEEPS] = " RealAffinity ClrSubtype ",
    [COPIES] = " Copy SCopy ",
    [MOVES] = " Move ",
    [FUNCTION] = " Function PureFunc ",
    [RECORD] = " MakeRecord ",
    [COLUMN] = " Column ",
    [ROW] = " SorterData RowData ",
    [INSERTS] = " Insert IdxInsert SorterInsert ",
};

/* A *place* is a register, or the negative ~cursor for the rows of a temporary table. 0 is no place. */
struct place {
    int rows, n_keys; /* of a cursor: the place of its rows, and the number of fields by which it orders them */
    int link;         /* the last instruction that keeps a return address there, or 0 */
    bool is_carrier;  /* an instruction may put a parameter there */
    uint32_t *fields; /* for each instruction: the fields of the value that it finds there which are compared later */
};

struct instruction {
    enum role role;
    int address, p1, p2, p3, p5;
    char *p4;
    int first, last;  /* the places that it writes */
    int rows, n_keys; /* of its cursor */
    int program;      /* 0 is the statement, and the others are triggers */
    int origins;      /* the first of the edges that lead to it, or 0 */
};

struct search {
    struct instruction *code;
    struct place *places, none;
    struct pair {
        int at, other; /* an instruction, and the next edge or a place */
    } *edges, *pending;
    int n, n_edges, n_pending, n_calls, rc;
    bool *is_compared;
};

/* Makes room for an element. New ones are zeroed. */
static void *grow(struct search *s, void *array, size_t index, size_t size)
{
    size_t bytes = sqlite3_msize(array);
    char *larger = bytes < (index + 1) * size ? sqlite3_realloc64(array, 2 * (index + 16) * size) : array;

    if (larger == NULL) {
        s->rc = SQLITE_NOMEM;
        return array;
    }
    memset(larger + bytes, 0, sqlite3_msize(larger) - bytes);
    return larger;
}

static size_t index_of(int place)
{
    return place >= 0 ? 2 * (size_t)place : 2 * (size_t)~place + 1;
}

static struct place *place_at(struct search *s, int place)
{
    s->places = grow(s, s->places, index_of(place), sizeof *s->places);
    return s->rc == SQLITE_OK ? &s->places[index_of(place)] : &s->none;
}

static void push(struct search *s, struct pair **pairs, int *n, struct pair pair)
{
    *pairs = grow(s, *pairs, (size_t)*n + 1, sizeof pair);
    if (s->rc == SQLITE_OK)
        (*pairs)[++*n] = pair;
}

static int number_in(const char *text)
{
    return (int)strtol(text + strcspn(text, "0123456789"), NULL, 10);
}

/* ---- the program ------------------------------------------------------------------------------------- */

static void open_cursor(struct search *s, const struct instruction *i, const char *name)
{
    struct place opened = strcmp(name, " OpenDup ") == 0 ? *place_at(s, ~i->p2) : (struct place){0};
    struct place *cursor = place_at(s, ~i->p1);

    if (strstr(" OpenEphemeral SorterOpen ", name) != NULL)
        opened = (struct place){.rows = ~i->p1, .n_keys = number_in(i->p4)};
    else if (strstr(" OpenAutoindex OpenPseudo ", name) != NULL) /* the order of the former shows only in probes */
        opened.rows = strcmp(name, " OpenPseudo ") == 0 ? i->p2 : ~i->p1;
    cursor->rows = opened.rows;
    cursor->n_keys = opened.n_keys;
}

static void find_results(struct search *s, struct instruction *i)
{
    static const char operands[N_ROLES] = {
        [DEMANDS_INTEGER] = 1, [SETS_P1] = 1, [CHECKS_TYPES] = 1, [KEEPS] = 1,         [SETS_P2] = 2, [NULLS] = 2,
        [PARAMETER] = 2,       [COPIES] = 2,  [MOVES] = 2,        [TRIGGER_VALUE] = 2, [ROW] = 2,     [SETS_P3] = 3,
        [FUNCTION] = 3,        [RECORD] = 3,  [COLUMN] = 3};
    int count = i->role == COPIES ? i->p3 + 1 : i->role == MOVES ? i->p3 : i->role == CHECKS_TYPES ? i->p2 : 1;

    if (i->role == PROBES || i->role == DELETES || i->role >= COLUMN) {
        i->rows = place_at(s, ~i->p1)->rows;
        i->n_keys = place_at(s, ~i->p1)->n_keys;
    }
    i->first = (int[]){i->role == INSERTS ? i->rows : 0, i->p1, i->p2, i->p3}[(int)operands[i->role]];
    i->last = i->role == NULLS && i->p3 > i->p2 ? i->p3 : i->first + count - 1;
    for (int place = i->first; i->role >= PARAMETER && place != 0 && place <= i->last; place++)
        place_at(s, place)->is_carrier |= i->role != COLUMN || i->rows != 0;
}

static void add_instruction(struct search *s, sqlite3_stmt *row)
{
    struct instruction *i = &s->code[s->n];
    char name[32];

    *i = (struct instruction){.role = N_ROLES - 1,
                              .address = sqlite3_column_int(row, 0),
                              .p1 = sqlite3_column_int(row, 2),
                              .p2 = sqlite3_column_int(row, 3),
                              .p3 = sqlite3_column_int(row, 4),
                              .p5 = sqlite3_column_int(row, 6)};
    sqlite3_snprintf(sizeof name, name, " %s ", sqlite3_column_text(row, 1));
    while (i->role != UNKNOWN && strstr(opcodes[i->role], name) == NULL)
        i->role--;
    i->p4 = sqlite3_mprintf("%s", i->role != SETS_P2 ? sqlite3_column_text(row, 5) : NULL);
    i->program = s->n++ == 0 ? 0 : i[-1].program + (i->address == 0);
    s->n_calls += i->role == CALLS_TRIGGER;
    if (i->p4 == NULL || sqlite3_errcode(sqlite3_db_handle(row)) == SQLITE_NOMEM)
        s->rc = SQLITE_NOMEM;
    else if (i->role == OPENS)
        open_cursor(s, i, name);
    else
        find_results(s, i);
}

static void add_edge(struct search *s, int from, int address)
{
    int64_t to = (int64_t)from - s->code[from].address + address;

    if (address <= 0 || to >= s->n)
        return;
    push(s, &s->edges, &s->n_edges, (struct pair){from, s->code[to].origins});
    s->code[to].origins = s->n_edges;
}

static void add_edges(struct search *s, int at)
{
    const struct instruction *i = &s->code[at];

    if (i->role != GOTO && i->role != HALT)
        add_edge(s, at, i->address + 1);
    if (i->role <= LINKS)
        add_edge(s, at, i->p2);
    if (i->role == JUMP3) {
        add_edge(s, at, i->p1);
        add_edge(s, at, i->p3);
    }
    if (i->role == LINKS) { /* each use of a return address can continue where any other one does */
        int link = place_at(s, i->p1)->link;

        if (link > at - i->address) {
            add_edge(s, at, s->code[link].address);
            add_edge(s, link, i->address);
        }
        place_at(s, i->p1)->link = at;
    }
}

/* ---- the search -------------------------------------------------------------------------------------- */

/* The last bit stands for all further fields. */
static uint32_t field(int number)
{
    return UINT32_C(1) << (number < 31 ? number : 31);
}

static uint32_t first_fields(int n)
{
    return n < 32 ? field(n) - 1 : ALL;
}

/* Notes that these fields of `n` places are compared, as they are before an instruction. */
static void follow(struct search *s, int at, int place, int n, uint32_t fields)
{
    for (; n > 0 && place != 0 && index_of(place) < sqlite3_msize(s->places) / sizeof *s->places; n--, place++) {
        struct place *p = place_at(s, place);

        if (p->is_carrier && p->fields == NULL)
            p->fields = grow(s, NULL, (size_t)s->n / 2, sizeof *p->fields);
        if (p->fields != NULL && (fields & ~p->fields[at]) != 0) {
            p->fields[at] |= fields;
            push(s, &s->pending, &s->n_pending, (struct pair){at, place});
        }
    }
}

/* EXPLAIN omits the number of arguments. P1 has a bit for each constant, and the last other one has just been set. */
static void follow_arguments(struct search *s, int at)
{
    const struct instruction *i = &s->code[at], *before = i - 1 - (i[-1].role == COLLATION);
    int n = before->last - i->p2 + 1;

    if (n <= 0 || i->p1 < 0 || n > ARGUMENTS_MAX)
        n = ARGUMENTS_MAX;
    while (n < 31 && i->p1 >> n != 0)
        n++;
    follow(s, at, i->p2, n, ALL);
}

/* Only the functions that compare have a collation: min, max and nullif. */
static void follow_operands(struct search *s, int at)
{
    const struct instruction *i = &s->code[at];
    int n = i->role == PROBES ? number_in(i->p4) : i->p3;

    if (i->role == UNKNOWN || (i->role == COMPARES && (i->p5 & AFFINITY_MASK) <= NO_AFFINITY)) {
        follow(s, at, i->p1, 1, ALL);
        follow(s, at, i->p2, i->role == UNKNOWN, ALL);
        follow(s, at, i->p3, 1, ALL);
    } else if (i->role == PROBES) { /* without a number, it has a rowid, which it converts, or a record */
        follow(s, at, i->p3, n != 0 ? n : i->rows != 0, ALL);
        follow(s, at, i->rows, 1, first_fields(n));
    } else if (i->role == COMPARES_ROWS) {
        char *order = i[-1].role == PERMUTATION ? i[-1].p4 : NULL; /* as in [2,0] */

        for (int k = 0; k < n; k++) {
            int offset = order != NULL && *order != '\0' ? (int)strtol(order + 1, &order, 10) : k;

            follow(s, at, i->p1 + offset, 1, ALL);
            follow(s, at, i->p2 + offset, 1, ALL);
        }
    } else if (i->role == DELETES && i->rows != 0) {
        follow(s, at, i->p2, i->n_keys, ALL);
    } else if (i->role == INSERTS) {
        follow(s, at, i->p2, 1, first_fields(i->n_keys));
    } else if (i->role == FUNCTION && i[-1].role == COLLATION) {
        follow_arguments(s, at);
    } else if (i->role == AGGREGATES && (i[-1].role == COLLATION || strstr(i->p4, "_value(") != NULL)) {
        follow(s, at, i->p2, i->p5, ALL); /* last_value and its like return their argument, maybe to a comparison */
    }
}

/* Triggers are listed in the order of their first calls. If there are more calls, any later one may be the same. */
static void follow_into_callers(struct search *s, const struct instruction *i)
{
    bool has_repetitions = s->n_calls > s->code[s->n - 1].program;

    for (int at = 0, call = 0; at < s->n; at++)
        if (s->code[at].role == CALLS_TRIGGER && (++call == i->program || (has_repetitions && call > i->program)))
            follow(s, at, s->code[at].p1 + i->p1, 1, ALL);
}

static bool converts(const struct instruction *i, int place)
{
    return (i->role == AFFINITY || i->role == RECORD) && place >= i->p1 && place - i->p1 < (int)strlen(i->p4) &&
           i->p4[place - i->p1] > NO_AFFINITY;
}

/* The fields of a place are compared as an instruction leaves them. */
static void step_back(struct search *s, int at, int place, uint32_t fields)
{
    const struct instruction *i = &s->code[at];

    if (place < i->first || place > i->last || i->role == KEEPS) {
        follow(s, at, place, !converts(i, place), fields);
    } else if (i->role == PARAMETER) {
        s->is_compared[i->p1 - 1] = true;
    } else if (i->role == TRIGGER_VALUE) {
        follow_into_callers(s, i);
    } else if (i->role == COPIES || i->role == MOVES) {
        follow(s, at, i->p1 + place - i->p2, 1, fields);
    } else if (i->role == FUNCTION && (strncmp(i->p4, "if(", 3) == 0 || strncmp(i->p4, "iif(", 4) == 0)) {
        follow_arguments(s, at); /* those of the dialect; SQLite's own conditionals are jumps */
    } else if (i->role == RECORD) {
        for (int k = 0; k < i->p2; k++)
            follow(s, at, i->p1 + k, (fields & field(k)) != 0 && !converts(i, i->p1 + k), ALL);
    } else if (i->role == COLUMN || i->role == ROW) {
        follow(s, at, i->rows, 1, i->role == ROW ? fields : field(i->p2));
    } else if (i->role == INSERTS) {
        follow(s, at, i->p2, 1, fields);
        follow(s, at, place, 1, fields);
    }
}

static void search(struct search *s)
{
    for (int at = 0; at < s->n; at++)
        add_edges(s, at);
    for (int at = 1; at < s->n; at++)
        follow_operands(s, at);
    while (s->n_pending > 0 && s->rc == SQLITE_OK) {
        struct pair next = s->pending[s->n_pending--];
        uint32_t fields = s->places[index_of(next.other)].fields[next.at];

        preempt_point();
        for (int edge = s->code[next.at].origins; edge != 0; edge = s->edges[edge].other) {
            int at = s->edges[edge].at;

            if (s->code[at].role != NULL_ROW || s->code[at].p3 != next.other ||
                next.at == at + 1) /* a jump clears P3 */
                step_back(s, at, next.other, fields);
        }
    }
}

int comparisons_find(sqlite3_stmt *stmt, const char *sql, bool **out)
{
    char *text = sqlite3_mprintf("EXPLAIN %s", sql);
    sqlite3_stmt *rows = NULL;
    struct search s = {.rc = text ? sqlite3_prepare_v2(sqlite3_db_handle(stmt), text, -1, &rows, NULL) : SQLITE_NOMEM};
    int rc;

    s.is_compared = grow(&s, NULL, (size_t)sqlite3_bind_parameter_count(stmt), sizeof *s.is_compared);
    while (s.rc == SQLITE_OK && sqlite3_step(rows) == SQLITE_ROW) {
        s.code = grow(&s, s.code, (size_t)s.n, sizeof *s.code);
        if (s.rc == SQLITE_OK)
            add_instruction(&s, rows);
    }
    rc = sqlite3_finalize(rows);
    if (rc == SQLITE_OK && s.rc == SQLITE_OK)
        search(&s);
    for (int at = 0; at < s.n; at++)
        sqlite3_free(s.code[at].p4);
    for (size_t i = 0; i < sqlite3_msize(s.places) / sizeof *s.places; i++)
        sqlite3_free(s.places[i].fields);
    rc = rc != SQLITE_OK ? rc : s.rc;
    *out = rc == SQLITE_OK ? s.is_compared : NULL;
    sqlite3_free(rc == SQLITE_OK ? NULL : s.is_compared);
    sqlite3_free(s.code);
    sqlite3_free(s.places);
    sqlite3_free(s.edges);
    sqlite3_free(s.pending);
    sqlite3_free(text);
    return rc;
}
