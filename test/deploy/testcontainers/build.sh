#!/bin/bash
# Downloads the dependencies of the examples, checks their types, and compiles them: build.sh DIRECTORY [LANGUAGE...]
set -euo pipefail
dir=${1:?}
shift
(($#)) || set -- go java node python

mkdir -p "$dir"
for language; do
	cp -R "$(dirname "$0")/$language" "$dir"
	(
		cd "$dir/$language"
		case $language in
		go)
			CGO_ENABLED=0 go test -c -vet=all -o orders.test .
			;;
		java)
			mvn -q -B dependency:build-classpath -Dmdep.outputFile=classpath
			javac -Xlint:all,-path,-classfile -Werror -cp "$(<classpath)" OrdersTest.java
			;;
		node)
			npm install --ignore-scripts --no-audit --no-fund --loglevel=error
			node_modules/.bin/tsc --strict --noUnusedLocals --skipLibCheck --module nodenext --target es2022 --lib esnext orders.test.ts
			;;
		python)
			[ -d venv ] || python3 -m venv venv
			venv/bin/pip install --quiet --no-compile -r requirements.txt
			venv/bin/mypy --strict --follow-untyped-imports test_orders.py
			;;
		esac
	)
done
