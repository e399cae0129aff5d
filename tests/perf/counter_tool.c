/* counter_tool.c: a tool for Valgrind that only counts instructions, several times as fast as Callgrind. It serves the
 * three requests to Callgrind that lockstep_shim.c makes, and its profile has only the total. See lockstep.py. */
#define VGO_linux 1
#ifdef __aarch64__
#define VGA_arm64       1
#define VGP_arm64_linux 1
#else
#define VGA_amd64       1
#define VGP_amd64_linux 1
#endif

#include <valgrind/pub_tool_basics.h>

#include <valgrind/callgrind.h>
#include <valgrind/pub_tool_libcprint.h>
#include <valgrind/pub_tool_tooliface.h>

#include <fcntl.h>

#define THREADS_MAX 500 /* Valgrind's default */

static ULong unassigned; /* of the thread that runs; Valgrind runs one at a time */
static ULong total;
static Bool is_off[THREADS_MAX];

static void add_count(IRSB *to, ULong n)
{
    IRTemp before = newIRTemp(to->tyenv, Ity_I64), after = newIRTemp(to->tyenv, Ity_I64);
    IRExpr *address = mkIRExpr_HWord((HWord)&unassigned);

    addStmtToIRSB(to, IRStmt_WrTmp(before, IRExpr_Load(Iend_LE, Ity_I64, address)));
    addStmtToIRSB(to, IRStmt_WrTmp(after, IRExpr_Binop(Iop_Add64, IRExpr_RdTmp(before), IRExpr_Const(IRConst_U64(n)))));
    addStmtToIRSB(to, IRStmt_Store(Iend_LE, address, IRExpr_RdTmp(after)));
}

static IRSB *instrument(VgCallbackClosure *closure, IRSB *from, const VexGuestLayout *layout,
                        const VexGuestExtents *extents, const VexArchInfo *host, IRType guest_word, IRType host_word)
{
    IRSB *to = deepCopyIRSBExceptStmts(from);
    ULong n = 0;

    for (Int i = 0; i < from->stmts_used; i++) {
        n += from->stmts[i]->tag == Ist_IMark;
        if (from->stmts[i]->tag == Ist_Exit && n != 0) {
            add_count(to, n);
            n = 0;
        }
        addStmtToIRSB(to, from->stmts[i]);
    }
    add_count(to, n);
    return to;
}

static void on_stop(ThreadId thread, ULong n_blocks)
{
    total += is_off[thread] ? 0 : unassigned;
    unassigned = 0;
}

static void on_create(ThreadId parent, ThreadId thread)
{
    is_off[thread] = False;
}

static void write_profile(void)
{
    VgFile *f = VG_(fopen)("profile1.total", O_CREAT | O_WRONLY | O_TRUNC, 0600);

    VG_(fprintf)(f, "totals: %llu\n", total);
    VG_(fclose)(f);
}

static Bool on_request(ThreadId thread, UWord *words, UWord *result)
{
    *result = 0;
    if (words[0] == VG_USERREQ__TOGGLE_COLLECT)
        is_off[thread] = !is_off[thread];
    else if (words[0] == VG_USERREQ__ZERO_STATS)
        total = 0;
    else if (words[0] == VG_USERREQ__DUMP_STATS)
        write_profile();
    else
        return False;
    return True;
}

static void on_start(void)
{
}

static void on_exit(Int status)
{
}

static void set_up(void)
{
    VG_(details_name)("counter");
    VG_(details_description)("counts instructions");
    VG_(details_copyright_author)("");
    VG_(details_bug_reports_to)("");
    VG_(basic_tool_funcs)(on_start, instrument, on_exit);
    VG_(needs_client_requests)(on_request);
    VG_(track_stop_client_code)(on_stop);
    VG_(track_pre_thread_ll_create)(on_create);
}

VG_DETERMINE_INTERFACE_VERSION(set_up)
