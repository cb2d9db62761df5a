#!/bin/sh
# The command as a program under test. README.md describes its arguments.

role=$1 file=$2 subject=$3 extra=${4:-}
set -- sub "$subject" --config "$file" --from invited --since start
case $role in
    send | submit) exec tidings pub "$subject" --config "$file" ${extra:+--unsealed "$extra"} ;;
    follow) exec tidings "$@" ${extra:+--key "$extra"} ;;
    resume) exec tidings "$@" --until-now --resume "$file.position" ;;
    work)
        tidings sub "$subject" --config "$file" --from invited --worker &
        cat >/dev/null
        kill $! && wait $!
        ;;
    sign) exec tidings invite "$file" --id "$extra" --read "$subject" ;;
    *) echo "unknown role $role" >&2; exit 2 ;;
esac
