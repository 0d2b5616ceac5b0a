package main

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
)

// registry is where the API server stores the ConfigMaps. Their resource versions are the store's revisions.
const registry = "/registry/configmaps/default/"

// kubernetes writes and watches ConfigMaps through an API server.
type kubernetes struct {
	client http.Client
	url    string
	last   int64 // the resource version after which the watch resumes
}

// object has the fields of a ConfigMap, a list and a Status that the test needs.
type object struct {
	Metadata struct {
		Name            string
		ResourceVersion int64 `json:",string"`
	}
	Data    struct{ Value string }
	Code    int
	Message string
}

func startKubernetes(server string, security *tls.Config) {
	k := &kubernetes{url: server + "/api/v1/namespaces/default/configmaps"}
	k.client.Transport = &http.Transport{TLSClientConfig: security}
	go repeat(k.write)
	go repeat(k.watch)
}

func (k *kubernetes) call(method, path, body string) (result object, err error) {
	request := must(http.NewRequestWithContext(limited(), method, k.url+path, strings.NewReader(body)))
	request.Header.Set("Content-Type", "application/json")
	response, err := k.client.Do(request)
	if err != nil {
		return result, err
	}
	defer response.Body.Close()
	if err = json.NewDecoder(response.Body).Decode(&result); err == nil && response.StatusCode >= 300 {
		err = errors.New(result.Message)
	}
	return result, err
}

// write creates, updates or deletes one of four objects.
func (k *kubernetes) write(turn int) error {
	name, value := fmt.Sprint("item-", turn%4), fmt.Sprintf("kubernetes-%d;%s", turn, padding)
	if turn%5 == 4 {
		_, err := k.call("DELETE", "/"+name, "")
		return err
	}
	body := fmt.Sprintf(`{"metadata":{"name":%q},"data":{"value":%q}}`, name, value)
	result, err := k.call("PUT", "/"+name, body)
	if result.Code == http.StatusNotFound {
		result, err = k.call("POST", "", body)
	}
	if err == nil {
		fmt.Println("wrote", result.Metadata.ResourceVersion, registry+name, tag(value))
	}
	return err
}

func (k *kubernetes) watch(int) error {
	if k.last == 0 {
		list, err := k.call("GET", "", "")
		if err != nil {
			return err
		}
		k.last = list.Metadata.ResourceVersion
		fmt.Println("watch", k.last+1, registry)
	}
	response, err := k.client.Get(fmt.Sprint(k.url, "?watch=1&resourceVersion=", k.last))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	for decoder := json.NewDecoder(response.Body); ; {
		var event struct {
			Type   string
			Object object
		}
		if err := decoder.Decode(&event); err != nil {
			return err
		}
		switch event.Type {
		case "ERROR":
			if event.Object.Code == http.StatusGone {
				k.last = 0
			}
			return errors.New(event.Object.Message)
		case "DELETED":
			event.Object.Data.Value = ""
		}
		k.last = event.Object.Metadata.ResourceVersion
		fmt.Println("event", k.last, registry+event.Object.Metadata.Name, tag(event.Object.Data.Value))
	}
}
