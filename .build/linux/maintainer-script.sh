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

# Warns about a copy from npm or an archive. Shells and systemd search /usr/local before /usr.
warn_about_other_copies() {
  for other in /usr/local/sbin/paxlock /usr/local/bin/paxlock; do
    [ -e "${DPKG_ROOT-}$other" ] && [ ! "${DPKG_ROOT-}$other" -ef current/bin/paxlock ] || continue
    echo "paxlock: warning: $other hides this package, also from systemd." \
      "Remove it, for example with: npm uninstall --global paxlock. Then restart the services." >&2
  done
  [ ! -d "${DPKG_ROOT-}/usr/lib/node_modules/paxlock" ] ||
    echo "paxlock: warning: npm has also installed /usr/bin/paxlock, and deletes it when it uninstalls its copy." \
      "Run: npm uninstall --global paxlock. Then install this package again, and restart the services." >&2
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
  warn_about_other_copies
  ;;
remove | purge)
  rm -f current next
  if [ "$1" = purge ]; then rm -rf copy.*; else remove_unused; fi
  rmdir "$home" 2>/dev/null || true
  ;;
esac
