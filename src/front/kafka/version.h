/* version.h: the release of Kafka that Holdfast reports to tools: the last one of which it serves the newest version of
 * every API that clients use. A client that is configured for that release does not negotiate, but sends those. */
#ifndef HF_KAFKA_VERSION_H
#define HF_KAFKA_VERSION_H

#define HF_KAFKA_RELEASE "3.0-IV1"
/* The same release as a level of the feature metadata.version. */
#define HF_KAFKA_RELEASE_LEVEL 1

#endif
