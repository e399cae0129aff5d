/* librdkafka.c: see librdkafka.h. */
#include "import/librdkafka.h"

#include "tool/tools.h"

#include <dlfcn.h>

struct librdkafka rdk;

bool librdkafka_load(void)
{
#define LIBRDKAFKA_ROW(name) {"rd_kafka_" #name, &rdk.name},
    static const struct {
        const char *name;
        void *to;
    } functions[] = {LIBRDKAFKA_FUNCTIONS(LIBRDKAFKA_ROW)};
    void *library = dlopen("librdkafka.so.1", RTLD_NOW | RTLD_LOCAL);

    if (!library)
        return hf_tool_fail(false, "an import from Kafka needs librdkafka (in Debian the package librdkafka1): %s",
                            dlerror());
    for (size_t i = 0; i < sizeof functions / sizeof functions[0]; i++) {
        void *at = dlsym(library, functions[i].name);

        if (!at)
            return hf_tool_fail(false, "an import from Kafka needs librdkafka 2.0 or later; this one lacks %s",
                                functions[i].name);
        memcpy(functions[i].to, &at, sizeof at);
    }
    return true;
}
