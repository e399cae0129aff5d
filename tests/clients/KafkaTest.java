// A producer or a consumer with the default settings of Kafka's Java client; see test_kafka.py for what they print.
// Run: java -cp JARS KafkaTest.java produce|consume|tour BOOTSTRAP TOPIC
import java.io.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.serialization.*;

public class KafkaTest {
    static String bootstrap, topic;

    static Map<String, Object> settings(String... pairs) {
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", bootstrap));
        for (int i = 0; i < pairs.length; i += 2)
            settings.put(pairs[i], pairs[i + 1]);
        return settings;
    }

    static KafkaProducer<String, String> producer(String... pairs) {
        return new KafkaProducer<>(settings(pairs), new StringSerializer(), new StringSerializer());
    }

    static KafkaConsumer<String, String> consumer(String group, String... pairs) {
        Map<String, Object> settings = settings(pairs);
        settings.putAll(Map.of("group.id", group, "auto.offset.reset", "earliest"));
        return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }

    static void expect(Object found, Object wanted) {
        if (!Objects.equals(found, wanted))
            throw new AssertionError(found + " instead of " + wanted);
    }

    static void expectFailure(KafkaFuture<?> future, Class<?> wanted) throws InterruptedException {
        try {
            expect(future.get(), wanted);
        } catch (ExecutionException e) {
            expect(e.getCause().getClass(), wanted);
        }
    }

    static void produce() {
        try (var producer = producer()) {
            new BufferedReader(new InputStreamReader(System.in)).lines().forEach(value -> producer.send(
                new ProducerRecord<>(topic, value, value),
                (where, error) -> System.out.println((error == null ? "acked " : "failed ") + Long.parseLong(value))));
        }
    }

    static void consume() {
        var consumer = consumer(topic);
        consumer.subscribe(List.of(topic), new ConsumerRebalanceListener() {
            public void onPartitionsRevoked(Collection<TopicPartition> partitions) {}

            public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
                System.out.println("assigned");
            }
        });
        while (true)
            for (var r : consumer.poll(Duration.ofSeconds(1)))
                System.out.println("got " + r.partition() + " " + r.offset() + " " + Long.parseLong(r.value()));
    }

    static List<String> read(KafkaConsumer<String, String> consumer, int n) {
        List<String> values = new ArrayList<>();
        while (values.size() < n)
            consumer.poll(Duration.ofMillis(100)).forEach(r -> values.add(r.value()));
        return values;
    }

    static void createTopics(Admin admin) throws Exception {
        var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
        var change = new AlterConfigOp(new ConfigEntry("retention.ms", "3600000"), AlterConfigOp.OpType.SET);

        expect(admin.describeCluster().nodes().get().size(), 3);
        admin.createTopics(List.of(new NewTopic(topic, 1, (short) 3), new NewTopic("out", 1, (short) 3))).all().get();
        expectFailure(admin.createTopics(List.of(new NewTopic(topic, 1, (short) 3))).all(), TopicExistsException.class);
        admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(2))).all().get();
        expect(admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().size(), 2);
        admin.incrementalAlterConfigs(Map.of(resource, List.of(change))).all().get();
        Config config = admin.describeConfigs(List.of(resource)).all().get().get(resource);
        expect(config.get("retention.ms").value(), "3600000");
    }

    // Copies the topic exactly once, although the first attempt is fenced by the second.
    static void transform(TopicPartition first) {
        try (var consumer = consumer(topic, "enable.auto.commit", "false", "group.instance.id", "one",
                                     "partition.assignment.strategy", CooperativeStickyAssignor.class.getName());
             var zombie = producer("transactional.id", topic); var producer = producer("transactional.id", topic)) {
            consumer.subscribe(List.of(topic));
            List<String> values = read(consumer, 3);
            for (var p : List.of(zombie, producer)) {
                p.initTransactions();
                p.beginTransaction();
                values.forEach(value -> p.send(new ProducerRecord<>("out", value.toUpperCase())));
                p.sendOffsetsToTransaction(Map.of(first, new OffsetAndMetadata(3, "text")), consumer.groupMetadata());
                p.flush();
            }
            try {
                zombie.commitTransaction();
                throw new AssertionError("a fenced producer has committed");
            } catch (ProducerFencedException e) {
                producer.commitTransaction();
            }
        }
        try (var consumer = consumer("out", "isolation.level", "read_committed")) {
            consumer.subscribe(List.of("out"));
            expect(read(consumer, 3), List.of("A", "B", "C"));
        }
    }

    static void tour() throws Exception {
        var first = new TopicPartition(topic, 0);
        try (Admin admin = Admin.create(settings())) {
            createTopics(admin);
            try (var producer = producer("compression.type", "gzip", "linger.ms", "100")) {
                long now = System.currentTimeMillis();
                producer.send(new ProducerRecord<>(topic, 0, now, null, "a"));
                producer.send(new ProducerRecord<>(topic, 0, now + 20, null, "b"));
                producer.send(new ProducerRecord<>(topic, 0, now + 10, null, "c")).get();
                for (OffsetSpec time : List.of(OffsetSpec.forTimestamp(now + 5), OffsetSpec.maxTimestamp()))
                    expect(admin.listOffsets(Map.of(first, time)).partitionResult(first).get().offset(), 1L);
            }
            transform(first);
            expect(admin.listConsumerGroupOffsets(topic).partitionsToOffsetAndMetadata().get(),
                   Map.of(first, new OffsetAndMetadata(3, "text")));
            expect(admin.listConsumerGroups().all().get().size(), 2);
            expect(admin.describeConsumerGroups(List.of(topic)).all().get().get(topic).members().size(), 1);
            expectFailure(admin.deleteConsumerGroups(List.of(topic)).all(), GroupNotEmptyException.class);
            admin.removeMembersFromConsumerGroup(topic, new RemoveMembersFromConsumerGroupOptions()).all().get();
            admin.deleteConsumerGroups(List.of(topic)).all().get();
            admin.deleteRecords(Map.of(first, RecordsToDelete.beforeOffset(2))).all().get();
            expect(admin.listOffsets(Map.of(first, OffsetSpec.earliest())).partitionResult(first).get().offset(), 2L);
            expectFailure(admin.listPartitionReassignments().reassignments(), UnsupportedVersionException.class);
            admin.deleteTopics(List.of(topic)).all().get();
            expect(admin.listTopics().names().get(), Set.of("out"));
        }
    }

    public static void main(String[] args) throws Exception {
        bootstrap = args[1];
        topic = args[2];
        KafkaTest.class.getDeclaredMethod(args[0]).invoke(null);
    }
}
