package conn

import (
	"testing"

	"troupe/gateway/internal/testmain"
)

func TestMain(m *testing.M) { testmain.Run(m) }
