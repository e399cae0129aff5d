"""The whole catalogue of seeded defects, in the order of the table."""
import importlib
import pathlib

from defects import DEFECTS
import defects_log    # noqa: F401  (each adds its own)
import defects_apply  # noqa: F401
import defects_reads  # noqa: F401
import defects_questions  # noqa: F401
import defects_leases  # noqa: F401
import defects_renewal  # noqa: F401
import defects_copies  # noqa: F401
import defects_members  # noqa: F401
import defects_clones  # noqa: F401
import defects_drills  # noqa: F401
import defects_spares  # noqa: F401
import defects_commands  # noqa: F401
import defects_hashes  # noqa: F401
import defects_items  # noqa: F401
import defects_writer  # noqa: F401
import defects_caches  # noqa: F401
import defects_scripts  # noqa: F401
import defects_streams  # noqa: F401
import defects_failover  # noqa: F401
import defects_groups  # noqa: F401
import defects_rights  # noqa: F401
import defects_lua  # noqa: F401
import defects_tier  # noqa: F401
import defects_vfs  # noqa: F401
import defects_heal  # noqa: F401
import defects_topics  # noqa: F401
import defects_compare  # noqa: F401
import defects_verify  # noqa: F401
import defects_rejoin  # noqa: F401
import defects_compact  # noqa: F401
import defects_segments  # noqa: F401
import defects_transactions  # noqa: F401
import defects_archive  # noqa: F401
import defects_archive_replay  # noqa: F401
import defects_archive_revert  # noqa: F401
import defects_zones  # noqa: F401
import defects_common  # noqa: F401
import defects_mesh  # noqa: F401
import defects_route  # noqa: F401
import defects_topic_commands  # noqa: F401
import defects_fork  # noqa: F401
import defects_shards  # noqa: F401
import defects_slots  # noqa: F401
import defects_splits  # noqa: F401
import defects_points  # noqa: F401
import defects_coordinator  # noqa: F401
import defects_partitions  # noqa: F401
import defects_tenants  # noqa: F401

for path in sorted(pathlib.Path(__file__).parent.glob("defects_*.py")):  # the others follow by name
    importlib.import_module(path.stem)

__all__ = ["DEFECTS"]
