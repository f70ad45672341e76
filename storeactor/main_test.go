package storeactor

import "testing"

func TestMain(m *testing.M) { runSeeded(m) }
