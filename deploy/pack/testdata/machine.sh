#!/bin/sh
# Makes $1/merged a throw-away copy of this system, with the packages $2 and $3 as
# /new.deb and /old.deb. It runs in a mount namespace of its own.
set -eu

mount -t tmpfs tmpfs "$1"
cd "$1"
mkdir -m 755 upper scratch merged
mount -t overlay overlay -o lowerdir=/,upperdir=upper,workdir=scratch merged
mount -t proc proc merged/proc
for folder in dev run tmp; do mount -t tmpfs tmpfs merged/$folder; done
mknod -m 666 merged/dev/null c 1 3
cp "$2" merged/new.deb
if [ -n "$3" ]; then cp "$3" merged/old.deb; fi

chroot merged sh -eu <<'INSIDE'
# Container images tell dpkg to stop no service, ask no question and install no manual.
# A server does not. Triggers only take time.
rm -f /usr/sbin/policy-rc.d /etc/dpkg/dpkg.cfg.d/*
echo no-triggers >/etc/dpkg/dpkg.cfg

# This systemctl records its orders in /run/orders. The node counts as running while
# /run/active exists.
mkdir -p /run/systemd/system
touch /run/orders
mv /bin/systemctl /bin/real-systemctl
cat >/bin/systemctl <<'END'
#!/bin/sh
case "$*" in
*is-active*) test -e /run/active ;;
*enable*) exec real-systemctl --root=/ "$@" ;;
*) echo "$*" | sed 's/--[a-z]* //g' >>/run/orders ;;
esac
END
chmod +x /bin/systemctl
INSIDE
