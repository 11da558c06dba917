# shellcheck shell=sh
# The steps that the scripts of the deb and of the rpm share. Some of those scripts run while the package's files are not on the disk,
# so tools/packaging/system-package.ts copies this text into each, in place of the line that sources it.

make_user_and_data_directory() {
  getent group polycast > /dev/null || groupadd --system polycast
  getent passwd polycast > /dev/null ||
    useradd --system --gid polycast --home-dir /var/lib/polycast --no-create-home --shell /usr/sbin/nologin polycast
  # The directory exists before the first start, so that `polycast init` as root gives its files to the service's user.
  [ -d /var/lib/polycast ] || install -d -o polycast -g polycast /var/lib/polycast
  # The configuration may hold passwords, so only root and the service read it. systemd gives the data directory to the service's group,
  # also if an operator has changed that group. A file whose mode or owner the operator has set stays as it is.
  if [ "$(stat -c '%u %g %a' /etc/polycast/agent.yaml 2> /dev/null)" = '0 0 644' ]; then
    chgrp --reference=/var/lib/polycast/ /etc/polycast/agent.yaml
    chmod 640 /etc/polycast/agent.yaml
  fi
}

# In a container or a chroot, systemd may not be running. The command in the arguments is then left out.
with_systemd() {
  if [ -d /run/systemd/system ]; then "$@"; fi
}

reload_units() {
  with_systemd systemctl --system daemon-reload || true
}

# $1 is systemctl or Debian's wrapper of it. $2 is start, or try-restart in an upgrade, which restarts only an agent that runs.
# The old agent has run on while its files were replaced, and now lets its transfers end.
start_service() {
  reload_units
  with_systemd "$1" "$2" polycast.service || echo 'polycast: the agent did not start. See why: journalctl -u polycast' >&2
}

# Before a removal, undoes `polycast image setup` and stops the agent. $1 is systemctl or Debian's wrapper of it.
retire_service() {
  if [ -d /var/lib/polycast-engines ]; then
    polycast image setup --undo ||
      echo 'polycast: container engines still ask the mirror. Remove the entries that /var/lib/polycast-engines lists.' >&2
  fi
  with_systemd "$1" stop polycast.service || true
}

mention_kept_data() {
  if [ -d /var/lib/polycast ]; then echo 'polycast: /var/lib/polycast is kept, with delivered files and keys. Delete it if you need neither.'; fi
}
