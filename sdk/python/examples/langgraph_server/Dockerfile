# The LangGraph server with the project in this folder. $HAWSER is the path of a checkout:
#
#   pip wheel --no-deps --wheel-dir wheels "$HAWSER/sdk/python"
#   docker build --tag langgraph-app .
ARG PYTHON_IMAGE=docker.io/library/python:3.14-slim
FROM $PYTHON_IMAGE
WORKDIR /app

# One command installs both, so the build fails if their requirements conflict.
COPY requirements.txt ./
COPY wheels wheels
RUN python -m pip install --no-cache-dir -r requirements.txt "$(echo wheels/hawserdb-*.whl)[langgraph-server]"

# The nodes' image has the same user, so the server can read a key that the nodes' image creates.
COPY --chown=65532:65532 . .
USER 65532:65532
ENV HOME=/tmp PYTHONUNBUFFERED=1
EXPOSE 8000
# Without a shell in between, the server receives SIGTERM, and hands its runs over.
ENTRYPOINT ["python", "-m", "hawserdb.langgraph", "serve", "--host", "0.0.0.0", "--port", "8000"]
