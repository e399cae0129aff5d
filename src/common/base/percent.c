/* percent.c: see percent.h. */
#include "base/percent.h"

#include <ctype.h>
#include <stdlib.h>

bool hf_percent_decode(char *text)
{
    bool is_valid = true;
    char *to = text;

    for (const char *p = text; *p != 0; to++) {
        bool is_escape = *p == '%' && isxdigit((unsigned char)p[1]) && isxdigit((unsigned char)p[2]);
        long byte = is_escape ? strtol((const char[]){p[1], p[2], 0}, NULL, 16) : 0;

        is_valid = is_valid && (*p != '%' || byte != 0);
        *to = (char)(byte != 0 ? byte : *p);
        p += byte != 0 ? 3 : 1;
    }
    *to = 0;
    return is_valid;
}
