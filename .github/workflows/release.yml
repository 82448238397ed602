# Builds a release when a tag such as v0.7.0 is pushed: the files of `make release`, and the image for both
# architectures. The repository's variables REGISTRY and IMAGE say where the image goes, such as
# registry.example.org and registry.example.org/events/veltrix.
name: Release
on:
  push:
    tags: ["v*"]
permissions: {contents: write}

jobs:
  release:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with: {python-version: "3.13"}
      - name: The tag is the version, and the image has the name that the chart pulls
        run: |
          grep -qx "version = \"${GITHUB_REF_NAME#v}\"" pyproject.toml
          echo "VERSION=${GITHUB_REF_NAME#v}" >> "$GITHUB_ENV"
      - run: make release
      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
      - uses: docker/login-action@v4
        with:
          registry: ${{ vars.REGISTRY }}
          username: ${{ secrets.IMAGE_USER }}
          password: ${{ secrets.IMAGE_PASSWORD }}
      - uses: docker/build-push-action@v7
        with:
          context: .
          file: deploy/image/Dockerfile
          platforms: linux/amd64,linux/arm64
          push: true
          sbom: true
          tags: ${{ vars.IMAGE }}:${{ env.VERSION }}
          build-args: |
            VERSION=${{ env.VERSION }}
            REVISION=${{ github.sha }}
      - run: gh release create "$GITHUB_REF_NAME" dist/* --notes-file "dist/veltrix-$VERSION.md"
        env: {GH_TOKEN: "${{ github.token }}"}
