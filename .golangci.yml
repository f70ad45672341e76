# For golangci-lint 2. .ci/run runs a pinned version on the code that is new since its lint_base.
version: "2"
linters:
  default: standard
  enable:
    - bodyclose
    - errorlint
    - funlen
    - lll
    - misspell
    - nakedret
    - nolintlint
    - revive
    - unconvert
    - unparam
    - usestdlibvars
  settings:
    errcheck:
      exclude-functions:
        # Closing what was only read, or a connection, and killing what may be gone already, has no failure to handle.
        - (io.Closer).Close
        - (*os.File).Close
        - (*os.Process).Signal
        - (net.Conn).Close
        - (net.Listener).Close
        - (*google.golang.org/grpc.ClientConn).Close
        - (*go.etcd.io/etcd/client/v3.Client).Close
        - (*github.com/coder/websocket.Conn).CloseNow
        # These write pages, help texts and messages: whoever reads them has gone when it fails, and nobody is left to tell.
        # Files are not written with them.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    staticcheck:
      # What golangci-lint itself leaves out, and QF, which suggests another way to write what is right: a field named with
      # the embedded one that holds it says whose it is.
      checks: [all, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -QF*]
    funlen:
      lines: 70
      statements: -1
    lll:
      line-length: 120
      tab-width: 1
    revive:
      rules:
        - name: exported
        - name: package-comments
        - name: error-naming
        - name: receiver-naming
        - name: unexported-return
  exclusions:
    generated: strict
    rules:
      - path: _test\.go
        linters: [funlen, unparam]
      # The table gives its own values, so that identity is what is tested; errors.Is would ask for less.
      - path: gateway/internal/rpcerr/errors_test\.go
        linters: [errorlint]
      # The linter misses calls through a generic interface whose methods name another generic type.
      - text: 'func btree(Table|Set)\[.\]\.clone is unused'
        linters: [unused]
      # Released archives and flags have X25519 keys, so they must stay usable.
      - text: "SA1019: filippo\\.io/age\\.(GenerateX25519Identity|ParseRecipients) "
        linters: [staticcheck]
      # Callers of this library never close the body of the handshake's answer.
      - source: websocket\.Dial\(
        linters: [bodyclose]
issues:
  # All findings, not the first of many.
  max-issues-per-linter: 0
  max-same-issues: 0
formatters:
  enable: [gofmt]
