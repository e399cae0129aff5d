"""librdkafka's mock cluster, in this process. It keeps the last 5 MB of a partition, and has neither settings of topics
nor a list of groups."""
import ctypes
from ctypes import c_char_p, c_int, c_size_t, c_void_p

from harness import Skip


class MockCluster:
    def __init__(self, n_brokers):
        try:
            self.dll = ctypes.CDLL("librdkafka.so.1")
        except OSError:
            raise Skip("no librdkafka here") from None
        conf = c_void_p(self.call("conf_new", result=c_void_p))
        self.call("conf_set", conf, b"log_level", b"0", None, c_size_t(0))
        self.client = c_void_p(self.call("new", 0, conf, None, c_size_t(0), result=c_void_p))
        self.cluster = c_void_p(self.call("mock_cluster_new", self.client, n_brokers, result=c_void_p))
        self.bootstrap = self.call("mock_cluster_bootstraps", self.cluster, result=c_char_p).decode()

    def call(self, name, *args, result=c_int):
        function = getattr(self.dll, "rd_kafka_" + name)
        function.restype = result
        return function(*args)

    def do(self, name, *args):
        """Calls rd_kafka_mock_NAME."""
        assert self.call("mock_" + name, self.cluster, *(a.encode() if isinstance(a, str) else a for a in args)) == 0

    def port(self, broker):
        return int(self.bootstrap.split(",")[broker - 1].rpartition(":")[2])

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.call("mock_cluster_destroy", self.cluster, result=None)
        self.call("destroy", self.client, result=None)
