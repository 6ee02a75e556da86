// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servertest

import (
	"context"
	"errors"
	"flag"
	"net"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

var minio = flag.String("minio", "", "the program of a MinIO server, for the tests whose names end in MinIO")

// A real MinIO accepts the signatures and checksums for a bucket with Object Lock, and lists
// leftover uploads.
func TestBucket_MinIO(t *testing.T) {
	endpoint := serveMinIO(t)
	checkLeftover(t, open(t, "backups/hawser", endpoint), open(t, "backups", endpoint), false, false)
}

// serveMinIO starts MinIO with the bucket "backups", which has Object Lock, and returns its address.
func serveMinIO(t *testing.T) string {
	t.Helper()
	if *minio == "" {
		t.Skip("needs -minio PROGRAM; conda-forge has it as minio-server")
	}
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	endpoint := "http://" + free.Addr().String()
	server := exec.CommandContext(t.Context(), *minio, "server", "--quiet", "--address", free.Addr().String(), t.TempDir())
	server.Env = append(os.Environ(), "MINIO_ROOT_USER="+keyID, "MINIO_ROOT_PASSWORD="+secret, "MINIO_BROWSER=off", "MINIO_UPDATE=off", "HOME="+t.TempDir())
	if err := errors.Join(free.Close(), server.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // the server is killed when the test's context ends
	owner := s3.New(s3.Options{
		Region: "us-east-1", BaseEndpoint: &endpoint, UsePathStyle: true,
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: keyID, SecretAccessKey: secret}, nil
		}),
	})
	bucket := aws.String("backups")
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(time.Second) {
		if _, err = owner.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: bucket, ObjectLockEnabledForBucket: aws.Bool(true)}); err == nil {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
	if _, err := owner.PutObjectLockConfiguration(t.Context(), &s3.PutObjectLockConfigurationInput{Bucket: bucket, ObjectLockConfiguration: &types.ObjectLockConfiguration{
		ObjectLockEnabled: types.ObjectLockEnabledEnabled,
		Rule:              &types.ObjectLockRule{DefaultRetention: &types.DefaultRetention{Mode: types.ObjectLockRetentionModeCompliance, Days: aws.Int32(1)}},
	}}); err != nil {
		t.Fatal(err)
	}
	return endpoint
}
