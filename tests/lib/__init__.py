"""What the scripts in tests/ and benches/ share. The Go programs share the Go files."""
