#!/bin/sh
# Runs after an installation or upgrade. A new installation does not start the service, because `partitions` cannot be
# changed after the first start.
set -e
if ! getent passwd tidemill >/dev/null; then
  if command -v systemd-sysusers >/dev/null; then
    systemd-sysusers tidemill.conf
  else
    useradd --system --user-group --home-dir /var/lib/tidemill --no-create-home --shell /usr/sbin/nologin tidemill
  fi
fi
install -d -o tidemill -g tidemill -m 750 /var/lib/tidemill
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  # Restart a running broker with the new version. A stopped broker stays stopped.
  systemctl try-restart tidemill.service
fi
