// The requests of tenants that use a kube-apiserver. They concern the ConfigMaps of the namespace `default`.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

type apiserver struct{ *http.Client }

func connectKube() apiserver {
	return apiserver{&http.Client{Transport: &http.Transport{TLSClientConfig: credentials(), ForceAttemptHTTP2: true}}}
}

func (a apiserver) call(ctx context.Context, method, path, body string) error {
	url := *endpoints + "/api/v1/namespaces/default/configmaps" + path
	request := must(http.NewRequestWithContext(ctx, method, url, strings.NewReader(body)))
	request.Header.Set("Content-Type", "application/json")
	response, err := a.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if _, err = io.Copy(io.Discard, response.Body); err == nil && response.StatusCode >= 300 {
		err = errors.New(response.Status)
	}
	return err
}

func (a apiserver) create(ctx context.Context, name string, bytes int) error {
	return a.call(ctx, "POST", "", fmt.Sprintf(`{"metadata": {"name": %q}, "data": {"text": %q}}`, name, strings.Repeat("x", bytes)))
}

func kubeFill() {
	api := connectKube()
	inParallel(4, *count, func(number int) { check(api.create(context.Background(), fmt.Sprint("listed-", number), *size)) })
}

// kubeBystander creates 20 objects and gets 20 a second.
func kubeBystander() {
	api := connectKube()
	check(api.create(context.Background(), "read", 256))
	standBy(25*time.Millisecond, func(ctx context.Context, number int) error {
		if number%2 == 0 {
			return api.create(ctx, fmt.Sprint("written-", number), 256)
		}
		return api.call(ctx, "GET", "/read", "")
	})
}

func kubeFlood() {
	api := connectKube()
	// Without a connection to share, each worker would dial its own. A limit may already refuse this request.
	api.call(context.Background(), "GET", "/listed-0", "")
	flood(func(ctx context.Context, number int) error {
		switch *kind {
		case "writes":
			return api.create(ctx, fmt.Sprint("written-", number), 50_000)
		case "gets":
			return api.call(ctx, "GET", "/listed-0", "")
		case "lists":
			return api.call(ctx, "GET", "", "")
		case "watches":
			return api.call(ctx, "GET", "?watch=1&timeoutSeconds=1", "")
		}
		panic("no such flood: " + *kind)
	})
}
