"""The SQLite extension's sockets and sessions, and the extension in its process."""
from defects import defect

LIBRARY = "src/extension/extension/"
CLIENT = "cluster/extension_client "
GUEST = "cluster/extension_guest "

defect("thread-acknowledges-for-others", "R715", "a commit acknowledges the reply that another thread still needs",
       (LIBRARY + "session.c", "s->last_seq + 1, lowest_unanswered(s), client_now_ms()};",
        "s->last_seq + 1, $thread-acknowledges-for-others ? s->last_seq + 1 : lowest_unanswered(s), client_now_ms()};"),
       case=CLIENT + "test_a_thread_does_not_acknowledge_the_commit_of_another")

defect("thread-closes-needed-session", "R715", "a thread closes the session that another thread's commit still needs",
       (LIBRARY + "session.c", "lowest_unanswered(s) > s->last_seq ? s->id : 0;",
        "lowest_unanswered(s) > s->last_seq || $thread-closes-needed-session ? s->id : 0;"),
       case=CLIENT + "test_a_thread_does_not_close_the_session_of_another")

defect("socket-serves-any-login", "R716", "a connection borrows the socket of another user or tenant",
       (LIBRARY + "pool.c", "p->use != SOCKET_IDLE || p->login != login)",
        "p->use != SOCKET_IDLE || (p->login != login && !$socket-serves-any-login))"),
       case=CLIENT + "test_many_tenants_share_a_bounded_pool_but_no_socket")

defect("login-ignores-password", "R716", "a connection with a wrong password gets the sockets of its user",
       (LIBRARY + "login.c", "is_same_password(l->password, s->password)) {",
        "(($login-ignores-password && *l->password) || is_same_password(l->password, s->password))) {"),
       case=CLIENT + "test_the_default_user_needs_its_password")

defect("failed-login-is-default-user", "R716", "a socket whose login has failed carries requests as the default user",
       (LIBRARY + "dial.c", "    return !error || (step == STEP_AUTH",
        "    return !error || ($failed-login-is-default-user && step != STEP_NODES) || (step == STEP_AUTH"),
       case=CLIENT + "test_a_dropped_tenant_is_refused_despite_the_pool")

defect("extension-accepts-any-cluster", "R716", "the extension writes to another cluster at a member's address",
       (LIBRARY + "cluster.c", "    return strncmp(c->id,",
        "    return $extension-accepts-any-cluster || strncmp(c->id,"),
       case=CLIENT + "test_another_cluster_is_refused")

defect("exec-passes-any-member", "R716", "`holdfast exec` passes an address at which another cluster answers",
       ("src/tool/database/access.c", "        if (leads_to_cluster(tool, learned[i]))",
        "        if ($exec-passes-any-member || leads_to_cluster(tool, learned[i]))"),
       case=CLIENT + "test_an_advertised_address_of_another_cluster_is_not_used")

defect("child-keeps-sockets", "R718", "a child of `fork` keeps its parent's sockets in its pool",
       (LIBRARY + "pool.c", "    while (pool.sockets) {\n", "    while (pool.sockets && !$child-keeps-sockets) {\n"),
       case=CLIENT + "test_a_child_shares_no_socket_session_or_lock")

defect("child-keeps-session", "R718", "a child of `fork` uses its parent's session and sequence numbers",
       (LIBRARY + "session.c", "    if (l->session.generation != pool_generation())",
        "    if (l->session.generation != pool_generation() && !$child-keeps-session)"),
       case=CLIENT + "test_a_child_shares_no_socket_session_or_lock")

defect("reused-descriptor-is-used", "R718", "the extension writes to a descriptor that the program has reused",
       (LIBRARY + "channel.c", "inode_of(c->fd) == c->inode;",
        "($reused-descriptor-is-used || inode_of(c->fd) == c->inode);"),
       case=CLIENT + "test_a_descriptor_that_the_program_has_reused_is_left_alone")

defect("socket-keeps-read-level", "R719", "a linearizable read has the level of its socket's previous user",
       (LIBRARY + "request.c", "    if (level.kind == p->level.kind && level.bound_ms == p->level.bound_ms)\n",
        "    if ((level.kind == p->level.kind && level.bound_ms == p->level.bound_ms) ||\n"
        "        ($socket-keeps-read-level && level.kind == LEVEL_LINEARIZABLE))\n"),
       case=CLIENT + "test_a_pooled_socket_does_not_keep_a_lower_read_level")

defect("session-level-on-new-socket", "R719", "a read at the level `session` trusts a socket that has seen less",
       (LIBRARY + "request.c", "LEVEL_SESSION && !has_seen_all)",
        "LEVEL_SESSION && !has_seen_all && !$session-level-on-new-socket)"),
       case=CLIENT + "test_a_pooled_socket_does_not_keep_a_lower_read_level")

defect("link-search-opens-databases", "R731", "the search for a link opens and closes a local database",
       (LIBRARY + "link.c", "        st.st_size > HF_LINK_BYTES_MAX)\n",
        "        (st.st_size > HF_LINK_BYTES_MAX && !$link-search-opens-databases))\n"),
       (LIBRARY + "link.c", "    if (has_name || !is_locked_by_process(fd))\n",
        "    if (has_name || $link-search-closes-lock-file ||\n"
        "        ($link-search-opens-databases && st.st_size > HF_LINK_BYTES_MAX) || !is_locked_by_process(fd))\n"),
       case=GUEST + "test_local_files_keep_their_locks")

defect("link-search-closes-lock-file", "R731", "the search for a link releases the process's lock on a small file",
       case=GUEST + "test_local_files_keep_their_locks")

defect("uploaded-link-counts", "R732", "a link outside the directories of `HOLDFAST_LINKS` opens its database",
       (LIBRARY + "links.c", "state = is_trusted(path) ?", "state = $uploaded-link-counts || is_trusted(path) ?"),
       case=GUEST + "test_links_count_only_in_their_directories")

defect("known-link-becomes-local", "R733", "a link that is deleted while the program runs becomes a local database",
       (LIBRARY + "links.c", "has_path(&known, path) || hf_link_has_marker(path) ?",
        "(has_path(&known, path) && !$known-link-becomes-local) ||\n"
        "                (hf_link_has_marker(path) && !$marked-link-becomes-local) ?"),
       case=GUEST + "test_a_lost_link_does_not_become_a_database")

defect("marked-link-becomes-local", "R733", "a later process creates a local database in place of a deleted link",
       case=GUEST + "test_a_later_process_notices_a_lost_link")

defect("missed-link-becomes-local", "R733", "a relative name that misses its link creates a local database",
       (LIBRARY + "router.c", "        if (links_resemble(path) &&",
        "        if (!$missed-link-becomes-local && links_resemble(path) &&"),
       case=GUEST + "test_a_name_that_misses_its_link_does_not_become_a_database")

defect("commands-with-another-login", "R734", "a trigger's commands go to any of the locked Holdfast databases",
       (LIBRARY + "commands.c", "        if (f != NULL && chosen != NULL)\n",
        "        if (f != NULL && chosen != NULL && $commands-with-another-login)\n            continue;\n"
        "        if (f != NULL && chosen != NULL)\n"),
       case=GUEST + "test_commands_with_attached_databases")

defect("rows-outlast-their-commands", "R734", "rows commit after `sqlite3_close` has discarded their commands",
       (LIBRARY + "commands.c", "    if (t->n_rows != 0)\n",
        "    if (t->n_rows != 0 && !$rows-outlast-their-commands)\n"),
       case=GUEST + "test_rows_do_not_commit_after_closing_has_discarded_their_commands")

defect("shared-cache-shares-login", "R735", "a connection with a shared cache gets the file and the login of another",
       (LIBRARY + "router.c", "    if (flags & SQLITE_OPEN_MAIN_DB)\n",
        "    if ((flags & SQLITE_OPEN_MAIN_DB) && $shared-cache-shares-login) {\n"
        "        char *name = (char *)(uintptr_t)path, mark = *name;\n"
        "        int rc = open_marked(&(struct opening){host, file, flags, out_flags}, name);\n\n"
        "        *name = mark;\n        return rc;\n    }\n    if (flags & SQLITE_OPEN_MAIN_DB)\n"),
       case=GUEST + "test_a_shared_cache_does_not_share_a_login")
