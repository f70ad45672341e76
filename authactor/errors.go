package authactor

import "errors"

// Errors of permission checks and of applying auth entries. The gateway translates them to etcd's codes and texts.
var (
	// ErrUserEmpty means that the caller is anonymous, or that a user to add has no name.
	ErrUserEmpty = errors.New("authactor: user name is empty")
	// ErrUserNotFound means that no user has that name.
	ErrUserNotFound = errors.New("authactor: user not found")
	// ErrUserExists means that the name of a user to add is taken.
	ErrUserExists = errors.New("authactor: user already exists")
	// ErrRoleEmpty means that a role to add has no name.
	ErrRoleEmpty = errors.New("authactor: role name is empty")
	// ErrRoleNotFound means that no role has that name.
	ErrRoleNotFound = errors.New("authactor: role not found")
	// ErrRoleExists means that the name of a role to add is taken.
	ErrRoleExists = errors.New("authactor: role already exists")
	// ErrRoleNotGranted means that the user does not hold the role to revoke.
	ErrRoleNotGranted = errors.New("authactor: the user does not hold the role")
	// ErrPermissionNotGiven means that a grant names no permission.
	ErrPermissionNotGiven = errors.New("authactor: permission not given")
	// ErrPermissionNotGranted means that the role has no permission for exactly the range to revoke.
	ErrPermissionNotGranted = errors.New("authactor: the role does not have the permission")
	// ErrPermissionDenied means that the caller's roles do not allow the request.
	ErrPermissionDenied = errors.New("authactor: permission denied")
	// ErrOldRevision means that users or roles have changed since the caller was identified.
	ErrOldRevision = errors.New("authactor: the caller's auth revision is old")
	// ErrNotEnabled is returned for a login while authentication is off.
	ErrNotEnabled = errors.New("authactor: authentication is not enabled")
	// ErrAuthFailed is returned for a login with a wrong name or password. It does not reveal which of the two was
	// wrong.
	ErrAuthFailed = errors.New("authactor: wrong user name or password")
	// ErrNoPassword means that the user has no password, or that a password to store is unusable.
	ErrNoPassword = errors.New("authactor: no usable password")
	// ErrRootUserMissing means that authentication cannot be enabled, because no user is named root.
	ErrRootUserMissing = errors.New("authactor: root user does not exist")
	// ErrRootRoleMissing means that authentication cannot be enabled, because the user root lacks the role root.
	ErrRootRoleMissing = errors.New("authactor: root user does not have root role")
	// ErrInvalidManagement is returned for a change that would lock root out, for a permission on an empty key range, for
	// a user or role name that is too long, and for an entry that holds no known auth request.
	ErrInvalidManagement = errors.New("authactor: invalid auth management")
)

// Errors of Policy.CheckEffect.
var (
	// ErrPasswordIgnored is returned for an attempt to set a password for a user that was added with the NoPassword
	// option.
	ErrPasswordIgnored = errors.New("authactor: the user cannot have a password")
	// ErrWiderPermissionStays is returned for a grant that should replace a role's permission on the same range, but
	// would leave that permission in place.
	ErrWiderPermissionStays = errors.New("authactor: the role would keep its other permission on this range")
	// ErrRootKeepsAll is returned for an attempt to take a permission from the role root, which always has all
	// permissions.
	ErrRootKeepsAll = errors.New("authactor: the role root keeps all permissions")
)
