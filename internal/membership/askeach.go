package membership

import "golang.org/x/sync/errgroup"

// askedAtOnce limits how many hosts are asked at the same time.
const askedAtOnce = 32

// AskEach calls ask for every host, for some at the same time, and returns when all have answered.
func AskEach[T any](hosts []T, ask func(*T)) {
	var asked errgroup.Group
	asked.SetLimit(askedAtOnce)
	for i := range hosts {
		asked.Go(func() error {
			ask(&hosts[i])
			return nil
		})
	}
	_ = asked.Wait() // none fails
}
