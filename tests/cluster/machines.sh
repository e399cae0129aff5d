# Machines with addresses of their own, for a shell in a network namespace of its own (shells.py has one): each has a
# network, /etc, /var/lib and /var/backups that nobody else sees, the package's user, and its service as it is before it has settings.
# They share /srv, which is DIR/srv.
#   . machines.sh DIR PROGRAMS ADDRESS ...      the machines; DIR is a new directory, PROGRAMS that of holdfastd
# Afterwards ssh and scp lead to them, as far as commands need them here. All ends with the shell.
machines=$1
programs=$2
shift 2

mkdir -p "$machines/bin" "$machines/srv"
cat >"$machines/bin/systemctl" <<'END'
#!/bin/sh
# The service holdfast, as deploy/holdfast.service starts and ends it.
pid=$(cat /var/lib/pid 2>/dev/null)
for word; do
    case $word in is-active) kill -0 "$pid" 2>/dev/null || exit 3 ;; esac
    case $word in reload) kill -HUP "$pid" ;; esac
    case $word in stop | restart | disable)
        [ -z "$pid" ] || kill "$pid" 2>/dev/null
        while [ -n "$pid" ] && kill -0 "$pid" 2>/dev/null; do sleep 0.01; done
        rm -f /var/lib/pid
        ;;
    esac
    case $word in start | restart)
        install -d -o holdfast -g holdfast -m 700 /var/lib/holdfast /var/lib/holdfast-guard
        export HOLDFAST_GUARD_FILE=/var/lib/holdfast-guard/guard
        install -o holdfast -g holdfast -m 400 /etc/holdfast.conf /var/lib/credentials
        setsid setpriv --reuid holdfast --regid holdfast --clear-groups holdfastd --config /var/lib/credentials \
            --dir /var/lib/holdfast >>/var/lib/log 2>&1 </dev/null 3<&- &
        echo $! >/var/lib/pid
        ;;
    esac
done
END
printf '#!/bin/sh\nexec "$@"\n' >"$machines/bin/sudo" # ssh logs in as root
chmod 755 "$machines" "$machines/bin" "$machines"/bin/*

ip link add lan type bridge && ip addr add 10.0.0.100/24 dev lan && ip link set lan up

make_machine() { # ADDRESS
    local home=$machines/$1 name=db${1##*.}
    mkdir -p "$home/home" "$home/var" "$home/bin" "$home/backups"
    cp -a /etc "$home/etc"
    echo "holdfast:x:990:" >>"$home/etc/group"
    echo "holdfast:x:990:990::/nonexistent:/usr/sbin/nologin" >>"$home/etc/passwd"
    (umask 077 && echo "quoting redis" >"$home/etc/holdfast.conf")
    cp "$machines/bin/sudo" "$home/bin"
    touch "$home/bin/holdfastd" "$home/bin/holdfast" "$home/bin/systemctl"
    chmod 755 "$home" "$home"/*
    unshare --net --mount --uts sh -c '
        hostname "$2" && ip link set lo up &&
            mount --bind "$(realpath "$3/holdfastd")" "$1/bin/holdfastd" &&
            mount --bind "$(realpath "$3/holdfast")" "$1/bin/holdfast" &&
            mount --bind "$4" "$1/bin/systemctl" && mount --rbind "$1/bin" /usr/local/bin &&
            mount --bind "$1/backups" /var/backups && mount --bind "$1/../srv" /srv &&
            mount --bind "$1/var" /var/lib && mount --bind "$1/etc" /etc && echo $$ >"$1/pid" && exec sleep infinity
        ' sh "$home" "$name" "$programs" "$machines/bin/systemctl" &
    until [ -s "$home/pid" ]; do kill -0 $! || return; sleep 0.01; done
    ip link add "$name" type veth peer name eth0 netns "$(cat "$home/pid")" && ip link set "$name" master lan up
    ssh "$1" "ip addr add $1/24 dev eth0 && ip link set eth0 up && systemctl start holdfast"
}

ssh() { # [-t | -T] ADDRESS COMMAND. Only with -T does the command get the standard input, which may be the shell's
    local input=/dev/null
    [ "$1" != -T ] || input=/dev/stdin
    case $1 in -[tT]) shift ;; esac
    local home=$machines/$1
    shift
    nsenter --net --mount --uts --target "$(cat "$home/pid")" env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
        ${HF_TEST_IO_THREADS:+HOLDFAST_IO_THREADS=$HF_TEST_IO_THREADS} sh -c "cd '$home/home' && $*" <$input
}

scp() { # -qr FOLDER ADDRESS:
    cp -r "$2" "$machines/${3%:}/home/"
}

for program in ssh scp; do # for holdfast setup, which runs them itself
    printf '#!/bin/bash\n%s\n%s\n%s "$@"\n' "$(declare -p machines)" "$(declare -f $program)" $program >"$programs/$program"
    chmod 755 "$programs/$program"
done

for address; do make_machine "$address"; done
