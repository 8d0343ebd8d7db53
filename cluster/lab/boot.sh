#!/bin/bash
# Process 1 of a throw-away host: assemble its root file system, then become its systemd.
# Usage: boot.sh NAME IMAGE DIRECTORY DISK PUBLIC_KEY WHEELS SHARED
set -eu
[ $$ = 1 ] || { echo "boot.sh must be process 1 of new namespaces; run make demo-ansible" >&2; exit 2; }
name=$1 image=$2 directory=$3 disk=$4 public_key=$5 wheels=$6 shared=$7

cd "$directory"
mkdir upper work root
mount -t overlay overlay root -o "lowerdir=$image,upperdir=upper,workdir=work"
cd root

# The host shares the machine's kernel, so the kernel's settings stay read-only.
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup

# Its only block device is its own loop device.
mount -t tmpfs -o mode=755 tmpfs dev
for device in null zero full random urandom tty; do cp -a "/dev/$device" dev/; done
cp -a "$disk" dev/data
mkdir dev/pts
mount -t devpts -o newinstance,ptmxmode=666,mode=620,gid=5 devpts dev/pts
ln -s pts/ptmx dev/ptmx

echo "$name" > etc/hostname
echo "127.0.0.1 localhost $name" > etc/hosts
truncate -s 0 etc/resolv.conf etc/machine-id
install -D -m 644 "$public_key" home/admin/.ssh/authorized_keys
echo 'admin ALL=(ALL) NOPASSWD: ALL' > etc/sudoers.d/admin
# The image has Prometheus because the hosts have no route out. Only the role may start it.
rm -f etc/systemd/system/multi-user.target.wants/prometheus.service
# Copy these up now. Ansible would fail to give their backups the attributes of the image's files.
touch etc/default/prometheus etc/prometheus/prometheus.yml
mkdir -p etc/systemd/system-preset
echo 'disable *' > etc/systemd/system-preset/00-lab.preset
for unit in systemd-sysctl.service systemd-binfmt.service systemd-modules-load.service \
    systemd-remount-fs.service systemd-pstore.service console-getty.service e2scrub_reap.service \
    getty.target timers.target; do
    ln -sf /dev/null "etc/systemd/system/$unit"
done

cp -r "$wheels" opt/wheels  # In place of a package index.
mkdir -p srv/shared
mount --bind "$shared" srv/shared  # In place of a network file system.

mkdir .outer
pivot_root . .outer
cd /
hash -r
umount --lazy /.outer
useradd --no-create-home --password '*' --shell /bin/sh admin
chown -R admin: /home/admin
exec setpriv --bounding-set -sys_module,-sys_time,-sys_rawio,-syslog,-mknod \
    env -i container=lab /lib/systemd/systemd
