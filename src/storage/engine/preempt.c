/* preempt.c: see preempt.h. */
#include "engine/preempt.h"

#include "engine/engine.h"

#include <errno.h>
#include <link.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdatomic.h>
#include <time.h>
#include <unistd.h>

#define TICK_NS 25000000
/* For this many ticks, an overdue statement can still end normally, which may preserve its transaction. */
#define GRACE_TICKS 4
/* The code of a string function is within this distance of its entry, among other such functions. */
#define LEAF_BYTES 4096u
#define N_LEAVES   8
#define N_MUTEXES  (SQLITE_MUTEX_STATIC_VFS3 - SQLITE_MUTEX_STATIC_MAIN + 1)
#ifdef __SANITIZE_ADDRESS__
#define HAS_PLAIN_LEAVES false
#else
#define HAS_PLAIN_LEAVES true
#endif

struct preemption {
    sigjmp_buf exit;
    bool (*is_overdue)(void *owner);
    void *owner;
    unsigned n_overdue;
};

static bool is_enabled;
static uintptr_t code_start, code_bytes, leaves[N_LEAVES];
static sqlite3_mutex *mutexes[N_MUTEXES];
static pthread_key_t timer_key;

static thread_local struct preemption *volatile current;
static thread_local volatile sig_atomic_t has_ticked;
static thread_local timer_t timer;
static thread_local bool has_timer;

/* ---- the jump ---------------------------------------------------------------------------------------- */

/* A mutex that another thread holds only postpones the jump. */
static bool are_mutexes_free(void)
{
    for (int i = 0; i < N_MUTEXES; i++) {
        if (sqlite3_mutex_try(mutexes[i]) != SQLITE_OK)
            return false;
        sqlite3_mutex_leave(mutexes[i]);
    }
    return true;
}

void preempt_point(void)
{
    struct preemption *p;

    if (!has_ticked || (p = preempt_suspend()) == NULL)
        return;
    has_ticked = false;
    if (p->is_overdue(p->owner) && ++p->n_overdue > GRACE_TICKS && are_mutexes_free())
        siglongjmp(p->exit, 1);
    preempt_resume(p);
}

static bool is_in_sqlite(uintptr_t address)
{
    return address - code_start < code_bytes;
}

static bool is_in_leaf(uintptr_t address)
{
    for (int i = 0; i < N_LEAVES && HAS_PLAIN_LEAVES; i++)
        if (address - leaves[i] < LEAF_BYTES)
            return true;
    return false;
}

/* The string functions have no stack frame, so their return address is still where the call stored it. */
static bool may_jump_from(const ucontext_t *context)
{
#if defined(__x86_64__) && !defined(__SANITIZE_THREAD__)
    uintptr_t at = (uintptr_t)context->uc_mcontext.gregs[REG_RIP];
    const uintptr_t *stack;

    memcpy(&stack, &context->uc_mcontext.gregs[REG_RSP], sizeof stack);
    return is_in_sqlite(is_in_leaf(at) ? *stack : at);
#elif defined(__aarch64__) && !defined(__SANITIZE_THREAD__)
    uintptr_t at = context->uc_mcontext.pc;

    return is_in_sqlite(is_in_leaf(at) ? context->uc_mcontext.regs[30] : at);
#else /* ThreadSanitizer delivers a signal later, with the former context */
    (void)context, (void)is_in_sqlite, (void)is_in_leaf;
    return false;
#endif
}

static void on_tick(int number, siginfo_t *info, void *context)
{
    int saved = errno;

    (void)number;
    (void)info;
    has_ticked = true;
    if (current != NULL && may_jump_from(context))
        preempt_point();
    errno = saved;
}

/* ---- timers ------------------------------------------------------------------------------------------ */

static void delete_timer(void *data)
{
    timer_delete(*(timer_t *)data);
}

/* After a failure, the next statement tries again. */
static void start_timer(void)
{
    struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGVTALRM};
    sigset_t set;

    event._sigev_un._tid = gettid();
    has_timer = timer_create(CLOCK_THREAD_CPUTIME_ID, &event, &timer) == 0;
    if (!has_timer)
        return;
    pthread_setspecific(timer_key, &timer);
    timer_settime(timer, 0, &(struct itimerspec){{.tv_nsec = TICK_NS}, {.tv_nsec = TICK_NS}}, NULL);
    sigemptyset(&set);
    sigaddset(&set, SIGVTALRM);
    pthread_sigmask(SIG_UNBLOCK, &set, NULL);
}

/* ---- the interface ----------------------------------------------------------------------------------- */

bool preempt_run(void (*call)(void *data), void *data, bool (*is_overdue)(void *owner), void *owner)
{
    struct preemption p;

    p.is_overdue = is_overdue;
    p.owner = owner;
    p.n_overdue = 0;
    if (is_enabled && !has_timer)
        start_timer();
    if (sigsetjmp(p.exit, 0) != 0)
        return false;
    preempt_resume(&p);
    call(data);
    (void)preempt_suspend();
    return true;
}

struct preemption *preempt_suspend(void)
{
    struct preemption *suspended = current;

    current = NULL;
    atomic_signal_fence(memory_order_seq_cst);
    return suspended;
}

void preempt_resume(struct preemption *suspended)
{
    atomic_signal_fence(memory_order_seq_cst);
    current = suspended;
}

/* Finds nothing if SQLite is linked statically, because the main program's name is empty. */
static int find_code(struct dl_phdr_info *object, size_t size, void *data)
{
    uintptr_t known = (uintptr_t)sqlite3_sourceid(), start = 0, bytes = 0;
    bool is_sqlite = false;

    (void)size;
    (void)data;
    for (int i = 0; i < object->dlpi_phnum; i++) {
        const ElfW(Phdr) *segment = &object->dlpi_phdr[i];

        if (segment->p_type != PT_LOAD)
            continue;
        is_sqlite = is_sqlite || known - (object->dlpi_addr + segment->p_vaddr) < segment->p_memsz;
        if ((segment->p_flags & PF_X) != 0) {
            start = object->dlpi_addr + segment->p_vaddr;
            bytes = segment->p_memsz;
        }
    }
    if (is_sqlite && object->dlpi_name[0] != '\0') {
        code_start = start;
        code_bytes = bytes;
    }
    return is_sqlite;
}

bool hf_engine_enable_preemption(void)
{
    const uintptr_t functions[N_LEAVES] = {(uintptr_t)memcmp, (uintptr_t)memmove, (uintptr_t)memchr,
                                           (uintptr_t)strlen, (uintptr_t)strchr,  (uintptr_t)strncmp,
                                           (uintptr_t)strspn, (uintptr_t)strcspn};
    /* A jump does not restore the signal mask, so the handler must not change it. */
    struct sigaction action = {.sa_sigaction = on_tick, .sa_flags = SA_SIGINFO | SA_RESTART | SA_NODEFER};

    /* With this option, the page caches of all connections are linked. */
    if (is_enabled || sqlite3_compileoption_used("ENABLE_MEMORY_MANAGEMENT"))
        return is_enabled;
    memcpy(leaves, functions, sizeof leaves);
    for (int i = 0; i < N_MUTEXES; i++)
        mutexes[i] = sqlite3_mutex_alloc(SQLITE_MUTEX_STATIC_MAIN + i);
    dl_iterate_phdr(find_code, NULL);
    is_enabled = code_bytes != 0 && pthread_key_create(&timer_key, delete_timer) == 0 &&
                 sigaction(SIGVTALRM, &action, NULL) == 0;
    return is_enabled;
}
