services:
  redis:
    image: ${REDIS_IMAGE:-redis:7}
    command: redis-server --dir /data --protected-mode no --appendonly yes --appendfsync ${APPENDFSYNC:-everysec}
    ports: ["127.0.0.1:${REDIS_PORT:-6390}:6379"]
    volumes: ["data:/data"]
    healthcheck: {test: redis-cli ping | grep -q PONG, interval: 1s, retries: 60}

volumes:
  data:
