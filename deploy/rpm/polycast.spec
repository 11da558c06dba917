# Packs a finished tree of files. tools/packaging/rpm.ts defines the macros whose names begin with "polycast_".

# By default rpmbuild strips binaries, which would cut the application out of the executable.
%global __os_install_post %{nil}
%global debug_package %{nil}
# The executable has the build id of Node, so a link named after that id could collide with a package of Node.
%global _build_id_links none

Name: polycast
Version: %{polycast_version}
Release: 1
Summary: One-to-many delivery of files, images and messages
License: %{polycast_license}
# Distributions name their packages differently, so the requirements name libraries and files.
AutoReqProv: no
Requires: libc.so.6(GLIBC_2.28)(64bit), libgcc_s.so.1()(64bit), libstdc++.so.6()(64bit)
Requires(post): /usr/sbin/groupadd, /usr/sbin/useradd, /usr/bin/getent, coreutils

%description
%{polycast_description}

%install
mkdir -p "%{buildroot}"
cp -al "%{polycast_tree}/." "%{buildroot}"

%post
# In each script, $1 counts the versions that are installed after the step: 1 at the first installation, and 0 at a removal.
set -e
. deploy/service-steps.sh
make_user_and_data_directory
if [ "$1" = 1 ]; then
  if command -v systemctl > /dev/null; then systemctl --quiet --no-reload enable polycast.service || true; fi
  start_service systemctl start
else
  start_service systemctl try-restart
fi

%preun
[ "$1" = 0 ] || exit 0
. deploy/service-steps.sh
retire_service systemctl
if command -v systemctl > /dev/null; then systemctl --quiet --no-reload disable polycast.service || true; fi

%postun
[ "$1" = 0 ] || exit 0
. deploy/service-steps.sh
# At a removal, rpm renames an edited configuration. A later installation would then start the agent with its old keys and the
# default settings, so the file gets its name back.
if [ -e /etc/polycast/agent.yaml.rpmsave ] && [ ! -e /etc/polycast/agent.yaml ]; then
  mv /etc/polycast/agent.yaml.rpmsave /etc/polycast/agent.yaml
  echo 'polycast: the edited configuration is kept as /etc/polycast/agent.yaml.'
fi
reload_units
mention_kept_data

%files
%defattr(-,root,root,-)
%dir /etc/polycast
%config(noreplace) %verify(not mode group) /etc/polycast/agent.yaml
/usr/bin/polycast
/usr/lib/polycast
/usr/lib/systemd/system/polycast.service
/usr/share/bash-completion/completions/polycast
/usr/share/fish/vendor_completions.d/polycast.fish
/usr/share/zsh/site-functions/_polycast
%dir /usr/share/doc/polycast
%license /usr/share/doc/polycast/copyright
%doc /usr/share/man/man1/polycast.1.gz
