# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# The program, its licenses, the public certificate authorities, and the folders that its user
# writes to; images.py puts them here.
FROM scratch
COPY hawser /usr/bin/
COPY licenses /usr/share/doc/hawser/licenses/
COPY ca-certificates.crt /etc/ssl/certs/
COPY --chown=65532:65532 data /data/
COPY --chown=65532:65532 data /tmp/
USER 65532:65532
ENV PATH=/usr/bin HAWSER_DATA_DIR=/data
VOLUME /data
EXPOSE 7420 7421 7422/tcp 7422/udp 7480
ENTRYPOINT ["hawser"]
CMD ["server"]
