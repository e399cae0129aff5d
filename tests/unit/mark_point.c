/* mark_point.c: check writes the location of every assertion that passes to a file, which takes half of the time of a
 * test with many assertions. The test programs are linked with this replacement. An assertion that fails still reports
 * its location, and the sanitizers report that of a crash. */
void __wrap__mark_point(const char *file, int line);

void __wrap__mark_point(const char *file, int line)
{
    (void)file;
    (void)line;
}
