package gateway

import "runtime"

// FollowProcessors adapts how many reads run at a time to GOMAXPROCS, which changes with a container's CPU limit.
func (s *Server) FollowProcessors() { s.admission.Gates.SetProcessors(runtime.GOMAXPROCS(0)) }
