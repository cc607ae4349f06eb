#!/bin/sh
# The entry point of Bitnami's image. run.sh does the setup.
exec "$@"
