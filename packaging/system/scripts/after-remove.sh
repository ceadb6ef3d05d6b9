#!/bin/sh
# Runs after the package is removed. The data directory is kept, so that no running instances are lost.
set -e
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
fi
if [ "$1" = purge ] || [ "$1" = 0 ]; then
  [ ! -d /var/lib/tidemill ] || echo "tidemill: the data directory /var/lib/tidemill was kept; delete it if you no longer need it"
fi
