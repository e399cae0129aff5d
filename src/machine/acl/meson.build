acl_lib = static_library('hf_acl', files('binding.c', 'caller.c', 'check.c', 'describe.c', 'file.c', 'kafka_check.c', 'kafka_entries.c', 'kafka_rules.c', 'list.c', 'merge.c', 'owner.c', 'passwords.c', 'rates.c', 'reach.c', 'revoke.c', 'rights.c', 'rights_sql.c', 'rules.c', 'sender.c', 'tenant_record.c', 'tenants.c', 'user.c', 'words.c'), include_directories: inc,
  dependencies: [command_dep, dependency('libcrypto', version: '>=3.0')])
acl_dep = declare_dependency(link_with: acl_lib, include_directories: inc, dependencies: [command_dep, dependency('libcrypto', version: '>=3.0')])
