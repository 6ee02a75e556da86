// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/smithy-go/logging"
)

// expiryMargin is how long before their expiry temporary credentials are renewed.
const expiryMargin = 5 * time.Minute

// renewalRetry is the time for which previous credentials are kept after a failed renewal.
const renewalRetry = time.Minute

// roleProvider provides the credentials of a cloud role to an aws.CredentialsCache, which serialises the
// calls of its methods.
type roleProvider struct {
	retrieve func(context.Context) (aws.Credentials, error)
	// validUntil is the real expiry of the last credentials, or zero if they do not expire.
	validUntil time.Time
}

// Retrieve implements aws.CredentialsProvider. The credentials expire when they should be fetched again.
func (p *roleProvider) Retrieve(ctx context.Context) (aws.Credentials, error) {
	found, err := p.retrieve(ctx)
	if err != nil {
		return found, err
	}
	if !found.CanExpire {
		p.validUntil = time.Time{}
		found.CanExpire = true
		found.Expires = time.Now().Add(credentialsTTL)
		return found, nil
	}
	p.validUntil = found.Expires
	found.Expires = found.Expires.Add(-min(expiryMargin, time.Until(found.Expires)/2))
	return found, nil
}

// HandleFailToRefresh implements aws.HandleFailRefreshCredentialsCacheStrategy. It keeps the previous
// credentials while they are valid, so that an outage of the metadata service fails no backup.
func (p *roleProvider) HandleFailToRefresh(_ context.Context, previous aws.Credentials, err error) (aws.Credentials, error) {
	// The SDK reports at most an hour for the keys of an EC2 role, which last for several hours.
	isValid := time.Now().Before(p.validUntil) || previous.Source == ec2rolecreds.ProviderName
	if !previous.HasKeys() || !isValid {
		return aws.Credentials{}, err
	}
	previous.Expires = time.Now().Add(renewalRetry)
	if previous.Source != ec2rolecreds.ProviderName && previous.Expires.After(p.validUntil) {
		previous.Expires = p.validUntil
	}
	return previous, nil
}

// chainCredentials returns credentials from the AWS SDK's default chain, which includes the roles
// of EKS, ECS and EC2. It loads the SDK's configuration each time, so that changed files take effect
// without a restart.
func chainCredentials(ctx context.Context, region string) (aws.Credentials, error) {
	cfg, err := awsconfig.LoadDefaultConfig(ctx,
		awsconfig.WithRegion(region),
		awsconfig.WithLogger(logging.Nop{}),
		awsconfig.WithHTTPClient(awshttp.NewBuildableClient().WithTimeout(stallTimeout)),
		awsconfig.WithEndpointCredentialOptions(func(o *endpointcreds.Options) {
			o.HTTPClient = awshttp.NewBuildableClient().WithTimeout(stallTimeout)
		}),
	)
	if err != nil {
		return aws.Credentials{}, fmt.Errorf("auth=aws: load the AWS configuration: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	found, err := cfg.Credentials.Retrieve(ctx)
	if err != nil {
		return aws.Credentials{}, fmt.Errorf("auth=aws found no credentials; check the role of this pod or machine; in a container on EC2, the instance's HttpPutResponseHopLimit must be at least 2: %w", withoutOutput(err))
	}
	return found, nil
}

// withoutOutput replaces an error of a profile's credential_process, because the SDK quotes the
// output of that process, which may contain keys.
func withoutOutput(err error) error {
	if _, ok := errors.AsType[*processcreds.ProviderError](err); !ok {
		return err
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return fmt.Errorf("credential_process: %w", exit)
	}
	return errors.New("credential_process did not print valid credentials")
}
