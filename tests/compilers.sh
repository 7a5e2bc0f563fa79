#!/usr/bin/env bash
# Compiles the BPF programs with other versions of clang, and prints the paths of the objects.
# usage: tests/compilers.sh one | all        one: a compiler that is not the build's own
# Warnings are errors, except with the newest clang, which changes.
set -euo pipefail
cd "$(dirname "$0")/.."

case $1,$("${CLANG:-clang}" -dumpversion) in
    all,*) compilers=(clang-14 clang-16 clang-19 clang-newest) ;;
    one,19.*) compilers=(clang-14) ;;
    one,*) compilers=(clang-19) ;;
    *) echo "$1: use one or all" >&2; exit 2 ;;
esac
mkdir -p target/bpf-objects
for compiler in "${compilers[@]}"; do
    object=$PWD/target/bpf-objects/$compiler.o warnings=-Werror
    [ "$compiler" != clang-newest ] || warnings=-Wno-error
    clang=$(tests/lab/fetch-tool.sh "$compiler")
    (cd ebpf/bpf && "$clang" @compile_flags.txt $warnings -idirafter "/usr/include/$(uname -m)-linux-gnu" \
        -c swarmnet.bpf.c -o "$object")
    echo "$object"
done
