#!/usr/bin/env bash
# Compiles the BPF programs with other versions of clang, and prints the paths of the objects.
# usage: tests/compilers.sh
# Warnings are errors, except with the newest clang, which changes.
set -euo pipefail
cd "$(dirname "$0")/.."

mkdir -p target/bpf-objects
for compiler in clang-14 clang-16 clang-19 clang-newest; do
    object=$PWD/target/bpf-objects/$compiler.o warnings=-Werror
    [ "$compiler" != clang-newest ] || warnings=-Wno-error
    clang=$(tests/lab/fetch-tool.sh "$compiler")
    if [ ! -e "$object" ] || [ -n "$(find ebpf/bpf "$clang" -newer "$object")" ]; then
        (cd ebpf/bpf && "$clang" @compile_flags.txt $warnings -idirafter "/usr/include/$(uname -m)-linux-gnu" \
            -c swarmnet.bpf.c -o "$object")
    fi
    echo "$object"
done
