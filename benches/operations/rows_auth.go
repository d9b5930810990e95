// Users, roles and logins.
package main

import (
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func authGroups() []group {
	asRoot := slices.Concat(passwordRows(), userRows(), roleRows(), authListRows())
	for at := range asRoot {
		asRoot[at].ways = []way{{isTLS: true, user: "root"}}
	}
	withJWT := way{title: ", with a JWT", user: "app"}
	return []group{
		{rows: asRoot},
		{
			rows:  []row{getRow("Get", 400).only(withJWT), putRow("Put", 300).only(withJWT)},
			flags: []string{"--auth-token=jwt,priv-key=key.pem,sign-method=ES256,ttl=1h"},
		},
	}
}

// name returns one for a user or a role.
func (c *client) name(number int) string { return fmt.Sprint("n", c.cluster.rows, "-", number) }

func permission(role, prefix string, kind authpb.Permission_Type) *pb.AuthRoleGrantPermissionRequest {
	return &pb.AuthRoleGrantPermissionRequest{Name: role, Perm: &authpb.Permission{PermType: kind, Key: []byte(prefix), RangeEnd: endOf(prefix)}}
}

func (c *client) addUser(number int) {
	must(c.UserAdd(c.ctx, &pb.AuthUserAddRequest{Name: c.name(number), Options: &authpb.UserAddOptions{NoPassword: true}}))
}

func (c *client) deleteUser(number int) {
	must(c.UserDelete(c.ctx, &pb.AuthUserDeleteRequest{Name: c.name(number)}))
}

func (c *client) addRole(number int) {
	must(c.RoleAdd(c.ctx, &pb.AuthRoleAddRequest{Name: c.name(number)}))
}

func (c *client) deleteRole(number int) {
	must(c.RoleDelete(c.ctx, &pb.AuthRoleDeleteRequest{Role: c.name(number)}))
}

func (c *client) grantRole(user, role int) {
	must(c.UserGrantRole(c.ctx, &pb.AuthUserGrantRoleRequest{User: c.name(user), Role: c.name(role)}))
}

// withAccounts is a preparation that adds so many users and roles until the row ends.
func withAccounts(users, roles int) func(c *client) {
	return func(c *client) {
		inParallel(32, users, c.addUser)
		inParallel(32, roles, c.addRole)
		c.finally(func() {
			inParallel(32, users, c.deleteUser)
			inParallel(32, roles, c.deleteRole)
		})
	}
}

func passwordRows() []row {
	logIn := func(c *client) {
		must(c.Authenticate(c.ctx, &pb.AuthenticateRequest{Name: c.name(0), Password: password}))
	}
	withUser := func(c *client) {
		addWithCheapPassword(c.ctx, c, c.name(0))
		c.finally(func() { c.deleteUser(0) })
	}
	return []row{
		simple("Add a user, log in, change the password and delete the user", 2, func(c *client, _ int) {
			must(c.UserAdd(c.ctx, &pb.AuthUserAddRequest{Name: c.name(0), Password: password}))
			logIn(c)
			must(c.UserChangePassword(c.ctx, &pb.AuthUserChangePasswordRequest{Name: c.name(0), Password: "another"}))
			c.deleteUser(0)
		}).hashing(),
		simple("Add and delete a user with a hashed password", 2, func(c *client, _ int) {
			addWithCheapPassword(c.ctx, c, c.name(0))
			c.deleteUser(0)
		}).hashing(),
		simple("Log in at bcrypt's lowest cost", 60, func(c *client, _ int) { logIn(c) }).after(withUser).hashing(),
		simple("Change a hashed password", 150, func(c *client, _ int) {
			must(c.UserChangePassword(c.ctx, &pb.AuthUserChangePasswordRequest{Name: c.name(0), HashedPassword: cheapHash}))
		}).after(withUser),
		simple("Limit a user, list the limits and remove them", 40, func(c *client, _ int) {
			limit := func(amount, access string) {
				c.invoke("/etchedpb.Tenants/SetLimits", fmt.Sprintf(`{"user": %q, "access": %q, "requests": %s, "bytes": %[3]s, "leases": %[3]s, "watchers": %[3]s}`,
					c.name(0), access, amount))
			}
			limit("100", "READ_ONLY")
			limit("100", "SUSPENDED")
			c.invoke("/etchedpb.Tenants/List", "{}")
			limit(unlimited, "FULL")
		}).after(withUser).etchedOnly(),
		simple("Disable and enable authentication", 40, func(c *client, _ int) {
			must(c.AuthDisable(c.ctx, &pb.AuthDisableRequest{}))
			must(c.AuthEnable(c.ctx, &pb.AuthEnableRequest{}))
		}),
		simple("Ask whether authentication is enabled", 200, func(c *client, _ int) {
			expect("whether it is", must(c.AuthStatus(c.ctx, &pb.AuthStatusRequest{})).Enabled, true)
		}),
	}
}

func userRows() []row {
	adding := func(name string, count, tenants int) row {
		return simple(name, count, func(c *client, _ int) {
			c.addUser(tenants)
			c.addRole(tenants)
			c.grantRole(tenants, tenants)
			c.deleteUser(tenants)
			c.deleteRole(tenants)
		}).after(withAccounts(tenants, tenants))
	}
	granting := func(name string, count, roles int) row {
		return prepared(name, count, func(c *client) operation {
			inParallel(32, roles-1, func(role int) { c.grantRole(0, role+1) })
			return func(int) {
				c.grantRole(0, 0)
				expect("roles", len(must(c.UserGet(c.ctx, &pb.AuthUserGetRequest{Name: c.name(0)})).Roles), roles)
				must(c.UserRevokeRole(c.ctx, &pb.AuthUserRevokeRoleRequest{Name: c.name(0), Role: c.name(0)}))
			}
		}).after(withAccounts(1, roles))
	}
	return slices.Concat(
		atSizes("Add and delete a user with a role, among %s", "other", adding, size{1, 40}, size{300, 15}),
		atSizes("Grant, get and revoke one of a user's %s", "role", granting, size{2, 60}, size{300, 30}),
	)
}

func roleRows() []row {
	return atSizes("Grant, get and revoke one of a role's %s", "permission", func(name string, count, permissions int) row {
		return prepared(name, count, func(c *client) operation {
			c.grantRole(0, 0)
			grant := func(at int, kind authpb.Permission_Type) {
				must(c.RoleGrantPermission(c.ctx, permission(c.name(0), c.folder(at), kind)))
			}
			inParallel(32, permissions-1, func(at int) { grant(at+1, authpb.Permission_READ) })
			return func(int) {
				grant(0, authpb.Permission_WRITE)
				grant(0, authpb.Permission_READWRITE)
				expect("permissions", len(must(c.RoleGet(c.ctx, &pb.AuthRoleGetRequest{Role: c.name(0)})).Perm), permissions)
				must(c.RoleRevokePermission(c.ctx, &pb.AuthRoleRevokePermissionRequest{Role: c.name(0), Key: []byte(c.folder(0)), RangeEnd: endOf(c.folder(0))}))
			}
		}).after(withAccounts(1, 1))
	}, size{2, 50}, size{500, 20})
}

func authListRows() []row {
	return atSizes("List %s and as many roles", "user", func(name string, count, accounts int) row {
		return simple(name, count, func(c *client, _ int) {
			// Besides `root` and `app`.
			expect("users", len(must(c.UserList(c.ctx, &pb.AuthUserListRequest{})).Users), accounts+2)
			expect("roles", len(must(c.RoleList(c.ctx, &pb.AuthRoleListRequest{})).Roles), accounts+2)
		}).after(withAccounts(accounts, accounts))
	}, size{1, 100}, size{300, 60})
}
