// A stream that outlives the steps that use it.
package main

import "context"

type lasting[S any] struct {
	stream S
	// Nil while there is no stream.
	close context.CancelFunc
}

// use opens the stream if necessary, and closes it only if the step fails or runs out of time.
func (l *lasting[S]) use(ctx context.Context, open func(context.Context) (S, error), do func(S) error) (err error) {
	var life context.Context
	if l.close == nil {
		life, l.close = context.WithCancel(running)
	}
	defer context.AfterFunc(ctx, l.close)()
	if life != nil {
		l.stream, err = open(life)
	}
	if err == nil {
		err = do(l.stream)
	}
	if err != nil {
		l.close()
		l.close = nil
	}
	return err
}
