#!/bin/sh
# Runs before a removal or upgrade. For a removal, $1 is `remove` (dpkg) or 0 (rpm).
set -e
if [ "$1" = remove ] || [ "$1" = 0 ]; then
  if [ -d /run/systemd/system ]; then
    systemctl disable --now tidemill.service tidemill.socket
  fi
fi
