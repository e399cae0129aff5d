/* check_wrappers.c: replaces three functions of the library check in all test programs. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void __wrap__mark_point(const char *file, int line);
void __wrap__tcase_add_test(TCase *tc, const TTest *test, int signal, int status, int start, int end);
void __real__tcase_add_test(TCase *tc, const TTest *test, int signal, int status, int start, int end);
int __wrap_srunner_ntests_failed(SRunner *runner);
int __real_srunner_ntests_failed(SRunner *runner);

/* check writes the location of every assertion that passes to a file, which takes half of the time of a test with many
 * assertions. An assertion that fails still reports its location, and the sanitizers report that of a crash. */
void __wrap__mark_point(const char *file, int line)
{
    (void)file;
    (void)line;
}

/* HF_TEST_PART=2/4 selects the second of every four tests, so that a long program can run on several cores. */
static bool is_in_part(void)
{
    static unsigned long n_seen;
    const char *text = getenv("HF_TEST_PART");
    char *end;
    unsigned long part, n_parts;

    if (text == NULL)
        return true;
    part = strtoul(text, &end, 10);
    n_parts = *end == '/' ? strtoul(end + 1, NULL, 10) : 0;
    return n_parts != 0 && n_seen++ % n_parts + 1 == part;
}

/* `parts` is a list with commas. */
static bool contains_any(const char *name, const char *parts)
{
    for (;;) {
        size_t n = strcspn(parts, ",");

        if (memmem(name, strlen(name), parts, n) != NULL)
            return true;
        if (parts[n] == 0)
            return false;
        parts += n + 1;
    }
}

/* check selects only whole cases. HF_TEST_NAME selects tests by parts of their names, and HF_TEST_OMIT omits them.
 * The first has priority over the other two variables. */
void __wrap__tcase_add_test(TCase *tc, const TTest *test, int signal, int status, int start, int end)
{
    const char *selected = getenv("HF_TEST_NAME"), *omitted = getenv("HF_TEST_OMIT");

    if (selected ? contains_any(test->name, selected) : !(omitted && contains_any(test->name, omitted)) && is_in_part())
        __real__tcase_add_test(tc, test, signal, status, start, end);
}

/* A selection that matches no test is a failure. */
int __wrap_srunner_ntests_failed(SRunner *runner)
{
    if (srunner_ntests_run(runner) > 0)
        return __real_srunner_ntests_failed(runner);
    fputs("no test matches the selection\n", stderr);
    return 1;
}
