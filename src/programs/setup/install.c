/* install.c: generates the script that installs a node on a machine. See setup.h. Text from the user goes into separate
 * files, except for the host and the name, which contain no characters that are special to a shell. */
#include "base/address.h"
#include "setup/setup.h"
#include "tool/tools.h"

static const char head[] =
    "#!/bin/sh\n"
    "# Makes this machine a node of the cluster: puts the settings and certificates beside this file in place and\n"
    "# starts the service. Written by holdfast setup. It may be run again.\n"
    "set -eu\n"
    "[ \"$(id -u)\" = 0 ] || exec sudo sh \"$0\" \"$@\"\n"
    "cd \"$(dirname \"$0\")\"\n"
    "unset HOLDFAST_PASSWORD REDISCLI_AUTH HOLDFAST_CACERT HOLDFAST_CERT HOLDFAST_KEY\n"
    "settings=" HF_SERVICE_SETTINGS " certificates=" HF_SERVICE_CERTIFICATES " data=" HF_SERVICE_DATA "\n";

static const char prepare_data[] =
    "now=$(date +%Y%m%d-%H%M%S)\n"
    "\n"
    "say() {\n"
    "    echo \"$(hostname): $*\"\n"
    "}\n"
    "fail() {\n"
    "    say \"$@\" >&2\n"
    "    exit 1\n"
    "}\n"
    "# Within the data directory, because a disk may be mounted there.\n"
    "set_aside() {\n"
    "    to=$data/unused.$now\n"
    "    while [ -e \"$to\" ]; do to=$to+; done\n"
    "    mkdir \"$to\"\n"
    "    find \"$data/\" -mindepth 1 -maxdepth 1 ! -name 'unused.*' ! -name lost+found -exec mv -t \"$to\" {} +\n"
    "    rmdir \"$to\" 2>/dev/null || say \"$1 is in $to\"\n"
    "}\n"
    "refuse_data() {\n"
    "    [ $was_active = no ] || systemctl start holdfast\n"
    "    fail \"$1. Back it up (holdfast backup), stop it (systemctl stop holdfast) and move $data away;\" \\\n"
    "        \"then run this again\"\n"
    "}\n"
    "\n"
    "for package in ./*.deb; do\n"
    "    [ ! -e \"$package\" ] || apt-get install -y \"$package\"\n"
    "done\n"
    "if ! command -v holdfastd >/dev/null || ! getent passwd holdfast >/dev/null; then\n"
    "    fail \"the package holdfast is not installed here\"\n"
    "fi\n"
    "[ -d \"$data\" ] || install -d -o holdfast -g holdfast -m 700 \"$data\"\n"
    "\n"
    "# A second run must not take its own node's data for that of a former node.\n"
    "folder=$(sha256sum <node.crt | cut -c 1-64)\n"
    "if grep -qsxF \"$folder\" \"$certificates/installed\"; then task=again; fi\n"
    "if [ $task = restore ]; then\n"
    "    set --\n"
    "    [ ! -e " HF_SETUP_BACKUP_KEY " ] || set -- --key-file " HF_SETUP_BACKUP_KEY "\n"
    "    holdfast backup verify \"$@\" --quiet --tmp \"$data\" " HF_SETUP_BACKUP
    " >/dev/null || fail \"nothing was changed\"\n"
    "fi\n"
    "was_active=yes\n"
    "systemctl is-active --quiet holdfast || was_active=no\n"
    "systemctl stop holdfast\n"
    "\n"
    "if { [ $task = restore ] || [ $task = replace ]; } && cmp -s ca.crt \"$certificates/ca.crt\"; then\n"
    "    set_aside \"the data of the former node\"\n"
    "elif [ -e \"$data/identity\" ]; then\n"
    "    state=$(holdfast inspect --json --dir \"$data\") || fail \"$data has no sound data of a node: see above\"\n"
    "    # Without settings the service is a cluster of its own, which cannot become a part of another one.\n"
    "    case $task,$state in\n"
    "    *'\"keys\":0,\"topic_rows\":0,'*'\"unapplied_writes\":0}'*"
    "'\"members\":[{\"id\":1,\"name\":\"1\",\"address\":\"127.0.0.1:'*)\n"
    "        set_aside \"the empty cluster that this machine had\"\n"
    "        ;;\n"
    "    *'\"members\":[{\"id\":1,\"name\":\"1\",\"address\":\"127.0.0.1:'*)\n"
    "        refuse_data \"this machine has a cluster of its own with keys or topics in it\"\n"
    "        ;;\n"
    "    again,*) ;;\n"
    "    *'\"removed\":true'*) set_aside \"the data of the former node\" ;;\n"
    "    form,*) ;;\n"
    "    *) refuse_data \"this machine has the data of another node\" ;;\n"
    "    esac\n"
    "fi\n"
    "if [ $task = restore ]; then\n"
    "    holdfast restore \"$@\" " HF_SETUP_BACKUP
    " --quiet --dir \"$data\" --name \"$name\" --peer-address \"$peer\" >/dev/null\n"
    "    say \"the backup is restored\"\n"
    "fi\n"
    "\n";

static const char start_node[] =
    "if grep -qsvE '^(#|quoting |$)' \"$settings\" && ! cmp -s holdfast.conf \"$settings\"; then\n"
    "    cp -p \"$settings\" \"$settings.$now\"\n"
    "    say \"the settings that were here are in $settings.$now\"\n"
    "fi\n"
    "install -d -o root -g holdfast -m 750 \"$certificates\"\n"
    "[ $task = again ] || echo \"$folder\" >>\"$certificates/installed\"\n"
    "install -o root -g holdfast -m 644 ca.crt node.crt \"$certificates\"\n"
    "install -o holdfast -g holdfast -m 600 node.key \"$certificates\"\n"
    "install -o root -g holdfast -m 640 holdfast.conf \"$settings\"\n"
    "holdfastd --check \"$settings\" >/dev/null || fail \"the server does not take $settings: see above\"\n"
    "systemctl enable --quiet holdfast\n"
    "systemctl restart holdfast\n"
    "\n"
    "# It is up when it can be connected to: only 3 means that it cannot. It answers when the cluster has a leader.\n"
    "tries=0 code=3\n"
    "while [ $code = 3 ]; do\n"
    "    code=0\n"
    "    HOLDFAST_TLS=$tls holdfast cli --insecure --timeout 300 --server \"$node\" PING >/dev/null 2>&1 || code=$?\n"
    "    systemctl is-active --quiet holdfast || fail \"the node has ended; journalctl -u holdfast tells why\"\n"
    "    tries=$((tries + 1))\n"
    "    [ $tries -lt 300 ] || fail \"the node does not come up; journalctl -u holdfast shows its log\"\n"
    "    [ $code != 3 ] || sleep 0.1\n"
    "done\n"
    "say \"the node is started; journalctl -u holdfast shows its log\"\n"
    "\n"
    "# No copy of the key is left.\n"
    "if [ ! -e ../" HF_SETUP_SAVED " ]; then\n"
    "    rm -f ca.crt node.crt node.key holdfast.conf install " HF_SETUP_BACKUP " " HF_SETUP_BACKUP_KEY " ./*.deb\n"
    "    rmdir \"$(pwd)\" 2>/dev/null || true\n"
    "fi\n";

static const char *task_of(const struct hf_setup *s, const struct hf_setup_machine *m)
{
    if (hf_setup_restores_on(s, m))
        return "restore";
    if (s->task == HF_SETUP_RESTORE || s->task == HF_SETUP_REPLACE)
        return "replace";
    return m->is_joining ? "add" : "form";
}

void hf_setup_print_install(const struct hf_setup *s, const struct hf_setup_machine *m, struct hf_buf *out)
{
    char node[HF_SETUP_ADDRESS_BYTES], peer[HF_SETUP_ADDRESS_BYTES];

    hf_address_join(node, sizeof node, hf_setup_is_address(m->host) ? m->host : "127.0.0.1", (unsigned)s->port);
    hf_address_join(peer, sizeof peer, m->host, (unsigned)s->peer_port);
    hf_buf_printf(out, "%stask=%s name='%s' node='%s' peer='%s' tls=%s\n%s%s", head, task_of(s, m), m->name, node, peer,
                  s->has_tls ? "yes" : "no", prepare_data, start_node);
}
