package gateway

import "runtime"

// FollowProcessors adjusts the number of concurrent reads to the current GOMAXPROCS, which changes with a container's
// CPU limit.
func (s *Server) FollowProcessors() { s.admission.Gates.SetProcessors(runtime.GOMAXPROCS(0)) }
