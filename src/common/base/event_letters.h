/* event_letters.h: the value of notify-keyspace-events. */
#ifndef HF_BASE_EVENT_LETTERS_H
#define HF_BASE_EVENT_LETTERS_H

#include <string.h>

/* Writes the event classes in Redis' canonical form, or returns false for an unknown letter. It omits m, which earlier
 * releases have stored without an effect. cap must be at least HF_EVENTS_BYTES. */
#define HF_EVENTS_BYTES 16
static inline bool hf_events_read(const char *value, char *out, size_t cap)
{
    static const char all[] = "g$lshzxetd", order[] = "g$lshzxetdnKE";
    size_t used = 0;
    bool has_all = true;

    if (value[strspn(value, "Ag$lshzxeKEtmdn")] || cap < sizeof order)
        return false;
    for (const char *c = all; *c; c++)
        has_all = has_all && strchr(value, *c);
    has_all = has_all || strchr(value, 'A');
    if (has_all)
        out[used++] = 'A';
    for (const char *c = order; *c; c++)
        if (strchr(value, *c) && !(has_all && strchr(all, *c)))
            out[used++] = *c;
    out[used] = 0;
    return true;
}

#endif
