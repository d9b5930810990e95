// Rewrites the lines that begin with "=> " in a file of cases: the flags that etcd takes from each case.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"maps"
	"net/url"
	"os"
	"reflect"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/embed"
)

// settings returns the value of every flag: a string, or a list for names in certificates.
func settings(config *embed.Config) map[string]any {
	bound, flags := embed.NewConfig(), flag.NewFlagSet("etcd", flag.PanicOnError)
	bound.AddFlags(flags)
	*bound.DiscoveryCfg.Secure, *bound.DiscoveryCfg.Auth = *config.DiscoveryCfg.Secure, *config.DiscoveryCfg.Auth
	*bound = *config
	all := map[string]any{}
	flags.VisitAll(func(one *flag.Flag) {
		all[one.Name] = one.Value.String()
		if getter, ok := one.Value.(flag.Getter); ok {
			if duration, ok := getter.Get().(time.Duration); ok {
				all[one.Name] = fmt.Sprintf("%dns", duration)
			}
		}
	})
	// The remaining flags are not bound to their fields.
	for name, urls := range map[string][]url.URL{
		"advertise-client-urls":       config.AdvertiseClientUrls,
		"initial-advertise-peer-urls": config.AdvertisePeerUrls,
		"listen-client-http-urls":     config.ListenClientHttpUrls,
		"listen-client-urls":          config.ListenClientUrls,
		"listen-metrics-urls":         config.ListenMetricsUrls,
		"listen-peer-urls":            config.ListenPeerUrls,
	} {
		all[name] = types.URLs(urls).String()
	}
	for name, set := range map[string]map[string]struct{}{"cors": config.CORS, "host-whitelist": config.HostWhitelist} {
		if _, allowsAll := set["*"]; !allowsAll && len(set) > 0 {
			all[name] = strings.Join(slices.Sorted(maps.Keys(set)), ",")
		}
	}
	for side, info := range map[string]transport.TLSInfo{"client": config.ClientTLSInfo, "peer": config.PeerTLSInfo} {
		all[side+"-cert-allowed-cn"] = names(info.AllowedCN, info.AllowedCNs)
		all[side+"-cert-allowed-hostname"] = names(info.AllowedHostname, info.AllowedHostnames)
	}
	all["cipher-suites"] = strings.Join(config.CipherSuites, ",")
	all["discovery-endpoints"] = strings.Join(config.DiscoveryCfg.Endpoints, ",")
	all["feature-gates"] = fmt.Sprint(config.ServerFeatureGate)
	all["initial-cluster-state"] = config.ClusterState
	all["log-outputs"] = strings.Join(config.LogOutputs, ",")
	all["max-concurrent-streams"] = fmt.Sprint(config.MaxConcurrentStreams)
	if config.InitialCluster == "" {
		delete(all, "initial-cluster")
	}
	return all
}

func names(one string, more []string) []string {
	if one != "" {
		return append([]string{one}, more...)
	}
	return append([]string{}, more...)
}

// read returns the settings in text that differ from the defaults, or nil if etcd refuses it.
func read(text string) map[string]any {
	check(os.WriteFile("case.yml", []byte(text), 0o600))
	config, err := embed.ConfigFromFile("case.yml")
	if err != nil {
		return nil
	}
	all, defaults := settings(config), settings(embed.NewConfig())
	maps.DeleteFunc(all, func(name string, value any) bool { return reflect.DeepEqual(value, defaults[name]) })
	return all
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	file, err := os.ReadFile(os.Args[1])
	check(err)
	cases := strings.Split(string(file), "\n=== ")
	for index, one := range cases[1:] {
		title, rest, _ := strings.Cut(one, "\n")
		text, _, _ := strings.Cut(rest, "\n=>")
		result, err := json.Marshal(read(text))
		check(err)
		cases[index+1] = fmt.Sprintf("%s\n%s\n=> %s\n", title, text, result)
	}
	check(os.WriteFile(os.Args[1], []byte(strings.Join(cases, "\n=== ")), 0o644))
}
