#!/bin/sh
# Writes server.properties for commands that edit it, or that format the log directories with it, before run.sh.
file=/opt/bitnami/kafka/config/server.properties
if [ ! -f "$file" ]; then
    exec /usr/local/lib/logbus/write-config "$file"
fi
