# Runs the conformance suite and the isolation races of remote::Postgres on two servers that shard behind PostgreSQL's
# protocol. Debian packages neither, so .ci/run cannot do this. docs/guides/postgres.md calls both untested until this
# workflow has passed.
name: Distributed SQL

on:
  workflow_dispatch:
  schedule:
    - cron: "17 3 * * 1"

permissions:
  contents: read

jobs:
  conformance:
    name: ${{ matrix.name }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: CockroachDB
            server: -p 26257:26257 cockroachdb/cockroach:latest start-single-node --insecure
            uri: postgresql://root@127.0.0.1:26257/defaultdb?sslmode=disable
          - name: YugabyteDB
            server: -p 5433:5433 yugabytedb/yugabyte:latest bin/yugabyted start --background=false
            uri: postgresql://yugabyte@127.0.0.1:5433/yugabyte?sslmode=disable
    env:
      KVILT_POSTGRES_URI: ${{ matrix.uri }}
      KVILT_RACES: 1000
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Start the server
        run: docker run --detach --name server ${{ matrix.server }}
      - name: Build the tests
        run: |
          sudo apt-get update -qq
          sudo apt-get install -y -qq libboost-dev libxxhash-dev doctest-dev libpq-dev postgresql-client
          cmake -B build -D KVILT_BUILD_EXAMPLES=OFF -D KVILT_BUILD_BENCH=OFF \
            -D 'KVILT_ONLY_TESTS=remote_conformance_postgres|database_conformance'
          cmake --build build --target remote_conformance every_store --parallel 4
      - name: Wait for the server
        run: timeout 300 sh -c "until psql '$KVILT_POSTGRES_URI' -c 'SELECT version()'; do sleep 2; done"
      - name: Run the tests
        run: build/tests/remote_conformance && KVILT_STORE=postgres build/tests/every_store
      - name: Show the server's log
        if: failure()
        run: docker logs --tail 200 server
