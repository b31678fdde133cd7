#!/bin/sh
# The postinst and postrm of the Debian package.
#
# dpkg replaces the files in `package` one by one, but a process loads modules long after its start. Paxlock therefore
# runs from a copy made of hard links, and `current` changes to a new copy in one step.
set -eu
home=${DPKG_ROOT-}/usr/lib/paxlock
[ -d "$home" ] || exit 0
cd "$home"
umask 022

# Removes the copies that no process names in its command line, except those in the arguments.
remove_unused() {
  [ -r /proc/self/cmdline ] || return 0
  for copy in copy.*; do
    case " $* " in *" $copy "*) continue ;; esac
    echo "/paxlock/$copy/" | grep -qsFf - /proc/[0-9]*/cmdline || rm -rf "$copy"
  done
}

case $1 in
configure)
  previous=$(readlink current || true)
  new=$(mktemp -d copy.XXXXXXXX)
  cp -alT package "$new"
  ln -sfT "$new" next
  mv -T next current
  # A command that is just starting may have chosen the previous copy.
  remove_unused "$new" "$previous"
  ;;
remove | purge)
  rm -f current next
  if [ "$1" = purge ]; then rm -rf copy.*; else remove_unused; fi
  rmdir "$home" 2>/dev/null || true
  ;;
esac
