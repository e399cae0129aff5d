/* test_tls.h: declarations shared by the TLS tests. */
#ifndef TEST_TLS_TEST_TLS_H
#define TEST_TLS_TEST_TLS_H

#include "certs.h"
#include "tls/tls.h"

#include <check.h>

/* Creates the certificates. ca signs server, client, other, expired, early, locked (password "secret"), nul and,
 * through middle, leaf. foreign signs stranger. */
void make_certificates(void);
void drop_certificates(void);

void add_context_tests(Suite *s);
void add_stream_tests(Suite *s);
void add_loopback_tests(Suite *s);

#endif
