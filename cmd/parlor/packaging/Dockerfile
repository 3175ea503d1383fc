# Nothing but the program, and the authorities that webhooks over HTTPS need.
# From the top folder:
#
#   docker build -f cmd/parlor/packaging/Dockerfile --build-arg VERSION=0.1.0 -t parlor .
#   docker run --rm -v parlor:/data parlor init
#   docker run -p 8080:8080 -v parlor:/data parlor
FROM --platform=$BUILDPLATFORM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION=0.1.0-dev
ARG TARGETARCH
RUN CGO_ENABLED=0 GOOS=linux GOARCH=$TARGETARCH go build -trimpath -buildvcs=false \
        -ldflags "-s -w -buildid= -X main.version=$VERSION" -o /out/parlor ./cmd/parlor \
    && mkdir -p /out/data /out/tmp

FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /out/parlor /parlor
COPY --from=build --chown=65532:65532 --chmod=700 /out/data /data
COPY --from=build --chown=65532:65532 --chmod=1777 /out/tmp /tmp
USER 65532:65532
ENV PARLOR_DATA_DIR=/data PARLOR_HTTP=0.0.0.0:8080
VOLUME /data
# Visitors and agents, the Redis protocol, the other nodes.
EXPOSE 8080 6380 7400
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=15s --timeout=10s --start-period=60s CMD ["/parlor", "status"]
ENTRYPOINT ["/parlor"]
# Without its volume a member must not form a group of its own: see parlor init.
CMD ["serve", "--form-alone=false"]
