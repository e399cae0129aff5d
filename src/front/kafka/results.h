/* results.h: the responses of Produce, Fetch and ListOffsets have the same shape. Each file defines a struct
 * topic_result with an array `results` of struct result, which has an `error`. */
#ifndef HF_KAFKA_RESULTS_H
#define HF_KAFKA_RESULTS_H

/* Visits the results that have no error yet. t and r are the names of the loop variables. */
/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define EACH_OPEN(response, t, r)                                                                                      \
    for (struct topic_result *t = (response)->topics.at; t < (response)->topics.at + (response)->topics.n; t++)        \
        for (struct result *r = t->results.at; r < t->results.at + t->results.n; r++)                                  \
            if (r->error == HF_KAFKA_NONE)
/* NOLINTEND(bugprone-macro-parentheses) */

#endif
