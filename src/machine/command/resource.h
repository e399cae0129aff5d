/* resource.h: a named object that a client can wait for and that a user can have rights to. */
#ifndef HF_COMMAND_RESOURCE_H
#define HF_COMMAND_RESOURCE_H

#include "base/buf.h"

/* Each kind is a separate namespace. The numbers are neither stored nor sent. */
enum hf_resource_kind { HF_RESOURCE_KEY, HF_RESOURCE_CHANNEL };
#define HF_RESOURCE_KINDS 2u

struct hf_resource {
    enum hf_resource_kind kind;
    struct hf_slice name; /* borrowed */
};

/* Key patterns also apply to objects that are not keys, such as tables and topics, by a name with a prefix
 * (acl/objects.c). For a key, a row adds this to the enum hf_access of hf_inside.on_key. Any other name is an object,
 * so a new kind of object is closed to the patterns of keys unless they spell out its prefix. */
#define HF_ACCESS_KEYSPACE (1u << 7)

#endif
