"""Manages a user with the admin clients of confluent-kafka and kafka-python, and works as that user.
Run: kafka_users.py BOOTSTRAP, with an existing topic `t`"""
import sys

import confluent_kafka as ck
import kafka.admin as kp
from confluent_kafka import admin as ca

bootstrap = sys.argv[1]
Op, Pattern, Resource = ca.AclOperation, ca.ResourcePatternType, ca.ResourceType
admin = ca.AdminClient({"bootstrap.servers": bootstrap})
login = {"bootstrap.servers": bootstrap, "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-512",
         "sasl.username": "ann", "sasl.password": "secret"}


def results(futures):
    return [future.result() for future in futures.values()]


def binding(resource, name, operation, permission=ca.AclPermissionType.ALLOW):
    return ca.AclBinding(resource, name, Pattern.LITERAL, "User:ann", "*", operation, permission)


info = ca.ScramCredentialInfo(ca.ScramMechanism.SCRAM_SHA_512, 8192)
results(admin.alter_user_scram_credentials([ca.UserScramCredentialUpsertion("ann", info, b"secret")]))
described, = admin.describe_user_scram_credentials().result()["ann"].scram_credential_infos
assert (described.mechanism, described.iterations) == (info.mechanism, 8192)

# What kafka-acls creates for --producer and --consumer.
acls = [*(binding(Resource.TOPIC, "t", operation) for operation in (Op.WRITE, Op.DESCRIBE, Op.CREATE, Op.READ)),
        *(binding(Resource.TRANSACTIONAL_ID, "tx", operation) for operation in (Op.WRITE, Op.DESCRIBE)),
        binding(Resource.GROUP, "g", Op.READ)]
of_ann = ca.AclBindingFilter(Resource.ANY, None, Pattern.ANY, "User:ann", None, Op.ANY, ca.AclPermissionType.ANY)
results(admin.create_acls(acls))
assert sorted(admin.describe_acls(of_ann).result()) == sorted(acls)
refusal, = admin.create_acls([binding(Resource.TOPIC, "t", Op.READ, ca.AclPermissionType.DENY)]).values()
assert "Only ALLOW" in str(refusal.exception())

producer = ck.Producer({**login, "transactional.id": "tx"})
producer.init_transactions()
for protocol in ("classic", "consumer"):
    producer.begin_transaction()
    producer.produce("t", protocol)
    producer.commit_transaction()
    consumer = ck.Consumer({**login, "group.id": "g", "group.protocol": protocol, "auto.offset.reset": "earliest"})
    consumer.subscribe(["t"])
    message, = consumer.consume(1)
    assert message.value() == protocol.encode(), message.error()
    producer.begin_transaction()
    producer.send_offsets_to_transaction([ck.TopicPartition("t", 0, message.offset() + 1)],
                                         consumer.consumer_group_metadata())
    producer.commit_transaction()
    consumer.close()

other = kp.KafkaAdminClient(bootstrap_servers=bootstrap)
acl = kp.ACL("User:bob", "*", kp.ACLOperation.READ, kp.ACLPermissionType.ALLOW,
             kp.ResourcePattern(kp.ResourceType.TOPIC, "shop.", kp.ACLResourcePatternType.PREFIXED))
assert other.create_acls([acl])["succeeded"] == [acl]
assert other.describe_acls(acl)[0] == [acl]
assert [deleted for deleted, _ in other.delete_acls([acl])[0][1]] == [acl] and other.describe_acls(acl)[0] == []

assert sorted(results(admin.delete_acls([of_ann]))[0]) == sorted(acls)
results(admin.alter_user_scram_credentials([ca.UserScramCredentialDeletion("ann", info.mechanism)]))
assert admin.describe_user_scram_credentials().result() == {}
