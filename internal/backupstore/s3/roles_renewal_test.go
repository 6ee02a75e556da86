// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
)

// Claim: after a failed renewal, a role's credentials are used while they are valid. The keys of an EC2
// role outlast their reported expiry.
func TestRoles_OutageOfTheMetadataService(t *testing.T) {
	for source, outlastsExpiry := range map[string]bool{"pod": false, ec2rolecreds.ProviderName: true} {
		synctest.Test(t, func(t *testing.T) {
			var outage error
			cache := aws.NewCredentialsCache(&roleProvider{retrieve: func(context.Context) (aws.Credentials, error) {
				return aws.Credentials{AccessKeyID: "id", SecretAccessKey: "key", Source: source, CanExpire: true, Expires: time.Now().Add(time.Hour)}, outage
			}})
			if _, err := cache.Retrieve(t.Context()); err != nil {
				t.Fatal(err)
			}
			outage = errors.New("the service is down")
			time.Sleep(58 * time.Minute)
			if _, err := cache.Retrieve(t.Context()); err != nil {
				t.Errorf("%s, before the expiry: %v", source, err)
			}
			time.Sleep(3 * time.Minute)
			if _, err := cache.Retrieve(t.Context()); (err == nil) != outlastsExpiry {
				t.Errorf("%s, after the expiry: got %v, want success: %t", source, err, outlastsExpiry)
			}
		})
	}
}
