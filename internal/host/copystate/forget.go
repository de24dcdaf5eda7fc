package copystate

// Forget drops this host's Promises and LastImages for a guest that no host will ever run again, such as a self-test guest. The caller must
// remove the files in which the promises are also kept (see promises.go).
func (s *Store) Forget(uuid string) {
	s.changePromises(uuid, func(p *Promises) { *p = Promises{} })
	s.ForgetLastImages(uuid)
}

// ForgetLastImages drops LocalCopyState.LastImages for a guest that cannot return to those images.
func (s *Store) ForgetLastImages(uuid string) {
	s.mu.Lock()
	e := s.entry(uuid)
	e.state.LastImages = nil
	e.unsaved = true
	s.mu.Unlock()
	s.save(uuid)
}
