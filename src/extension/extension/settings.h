/* settings.h: the client's settings, from the variables and the parameters of a URI. */
#ifndef HF_EXTENSION_SETTINGS_H
#define HF_EXTENSION_SETTINGS_H

#include "extension/client.h"

enum level_kind { LEVEL_LINEARIZABLE, LEVEL_SESSION, LEVEL_BOUNDED, LEVEL_EVENTUAL };
extern const char *const level_names[];

/* A read level. Zeroed, it is linearizable. */
struct level {
    enum level_kind kind;
    uint32_t bound_ms;
};

enum node_choice {
    NODES_LEADER, /* the leader of the database, if it can be reached directly */
    NODES_ANY,    /* the first that works */
    NODES_GIVEN,  /* the same, but only those of HOLDFAST_SERVER */
};

struct tls_settings {
    bool is_on, is_insecure;
    const char *ca_file, *cert_file, *key_file, *sni;
};

/* The texts are borrowed, and are empty if they were not given. */
struct settings {
    const char *servers;
    enum node_choice nodes;
    struct tls_settings tls;
    const char *user, *password, *tenant;
    struct level level;
    uint32_t timeout_ms;
};

bool settings_read(struct settings *s, hf_wire_parameter_fn *parameter, void *data, struct failure *f);
/* Allocates `size` zeroed bytes followed by copies of the texts, and redirects the texts to these. The list ends with
 * NULL. Returns NULL if memory has run out. */
void *settings_keep(size_t size, const char **const texts[]);

#endif
