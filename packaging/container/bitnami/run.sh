#!/bin/sh
# The command of Bitnami's image.
exec /usr/local/lib/logbus/run "$@"
