/* fault_client.c: applications lose their connections, are stopped, and are killed. A transaction lasts only
 * milliseconds, so each of these waits for one. */
#include "jepsen/application.h"
#include "jepsen/faults.h"

#define DISCONNECTIONS 12u
#define KILLS          3u
#define AIM_MS         100
#define STEP_NS        100000
#define COMMIT_NS      1500000u /* roughly the duration of a commit */

/* Prefers an application that has a transaction in this stage, and then increments *hits. */
static struct hj_application *aim(struct hj_faults *f, enum hj_stage stage, unsigned *hits)
{
    unsigned first = (unsigned)hj_dice(f, HJ_APPLICATIONS);
    int64_t delay = stage == HJ_STAGE_COMMITTING ? (int64_t)hj_dice(f, COMMIT_NS) : 0;

    for (int64_t until = hj_now() + AIM_MS * HJ_MS; hj_now() < until && hj_sleep_until(hj_now() + STEP_NS);) {
        for (unsigned i = 0; i < HJ_APPLICATIONS; i++) {
            struct hj_application *a = &f->load->applications[(first + i) % HJ_APPLICATIONS];

            if (a->n_in_stage[stage] != 0 && hj_sleep_until(hj_now() + delay)) {
                *hits += a->n_in_stage[stage] != 0;
                return a;
            }
        }
    }
    return &f->load->applications[first];
}

static enum hj_stage choose_stage(struct hj_faults *f)
{
    static const enum hj_stage stages[] = {HJ_STAGE_READING, HJ_STAGE_WRITING, HJ_STAGE_COMMITTING,
                                           HJ_STAGE_COMMITTING};

    return stages[hj_dice(f, sizeof stages / sizeof stages[0])];
}

static void send_signal(const struct hj_application *a, int signal)
{
    if (a->pid != 0)
        kill(a->pid, signal);
}

void hj_client_fault(struct hj_faults *f, unsigned depth)
{
    static const char text[] = "applications are disconnected, paused and killed";
    const struct hj_application *paused;

    hj_load_note(f->load, HJ_NOTE_BEGIN, "client", text);
    for (unsigned i = 0; i < DISCONNECTIONS; i++) {
        send_signal(aim(f, choose_stage(f), &f->client_disconnections), HJ_SIGNAL_DISCONNECT);
        hj_wait_ms(f, (int64_t)hj_dice(f, 100));
    }
    for (unsigned i = 0; i < KILLS; i++) {
        hj_application_replace(f->load, aim(f, choose_stage(f), &f->client_kills));
        hj_wait_ms(f, (int64_t)hj_dice(f, 200));
    }
    paused = aim(f, choose_stage(f), &f->client_pauses);
    send_signal(paused, SIGSTOP);
    hj_last_for(f, HJ_F_CLIENT, hj_a_while(f), depth);
    send_signal(paused, SIGCONT);
    hj_load_note(f->load, HJ_NOTE_END, "client", text);
}
